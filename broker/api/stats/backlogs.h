#ifndef PENSTOCK_BROKER_API_STATS_BACKLOGS_H_
#define PENSTOCK_BROKER_API_STATS_BACKLOGS_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker::stats {

// The queues that have available tasks. An Interval can record them without visiting each. Times are partition time.
class Backlogs {
 public:
  struct Backlog {
    uint64_t available = 0;
    Time since = kNever;
  };
  using ByQueue = std::map<std::string, Backlog>;
  struct Update {
    Time time = 0;
    ByQueue changes;
  };

  void Apply(const Update& update);

  const ByQueue& by_queue() const { return by_queue_; }
  const std::set<std::pair<Time, std::string>>& oldest_first() const { return oldest_first_; }
  // The queues whose backlog began with the last update, sorted.
  const std::vector<std::string>& added() const { return added_; }
  uint64_t available() const { return available_; }
  // As of the last update.
  Span AgeOf(Time since) const { return time_ - std::min(time_, since); }

 private:
  ByQueue by_queue_;
  std::set<std::pair<Time, std::string>> oldest_first_;
  std::vector<std::string> added_;
  uint64_t available_ = 0;
  Time time_ = 0;
};

}  // namespace penstock::broker::stats

#endif  // PENSTOCK_BROKER_API_STATS_BACKLOGS_H_

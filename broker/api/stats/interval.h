#ifndef PENSTOCK_BROKER_API_STATS_INTERVAL_H_
#define PENSTOCK_BROKER_API_STATS_INTERVAL_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/stats/backlogs.h"
#include "broker/api/stats/reserve.h"
#include "broker/model/task_stats.h"

namespace penstock::broker::stats {

// The name of the entry that sums up the queues or types beyond a limit.
inline constexpr char kOther[] = "";

// The figures that are recorded per queue rather than per type; see penstock.v1.StatsPoint.
struct QueueLoad {
  uint64_t enqueued = 0;
  uint64_t available = 0;
  Span oldest_age = 0;

  // Adds another queue in the same interval.
  void Add(const QueueLoad& other) {
    enqueued += other.enqueued;
    available += other.available;
    oldest_age = std::max(oldest_age, other.oldest_age);
  }
};

// The statistics of one time step. Queues and types get entries in order of arrival, up to the limits; the rest count
// under kOther. Excess types stay within their queue, so that permissions still apply to them. Each team has a Reserve.
class Interval {
 public:
  static constexpr size_t kQueuesMax = 200;
  static constexpr size_t kTypesMax = 400;
  static constexpr size_t kTypesPerQueueMax = 200;

  struct Queue {
    QueueLoad load;
    std::map<std::string, Tally> types;
  };

  // Pass `backlogs` after each of their updates, and otherwise null.
  void Add(const Sample& sample, const Backlogs* backlogs, const TenantOf& tenant_of = nullptr);
  const std::map<std::string, Queue>& queues() const { return queues_; }
  // Patterns that match all queues in the entry kOther.
  const std::set<std::string>& overflowed() const { return overflowed_; }

  // As a StatsIntervalRecord. Decode returns nullopt if it is malformed.
  std::string Encode() const;
  static std::optional<Interval> Decode(const std::string& encoded);

 private:
  std::pair<const std::string, Queue>& Admit(const std::string& queue, Reserve* reserve);
  void AddBacklogs(const Backlogs& backlogs, Reserve* reserve);

  std::map<std::string, Queue> queues_;
  std::set<std::string> overflowed_;
  size_t types_ = 0;  // excluding kOther
  bool backlogs_admitted_ = false;
};

}  // namespace penstock::broker::stats

#endif  // PENSTOCK_BROKER_API_STATS_INTERVAL_H_

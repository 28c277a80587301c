#ifndef PENSTOCK_WORKER_RELAY_KAFKA_TURNS_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_TURNS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "worker/relay/kafka/positions.h"

namespace penstock::relay::kafka {

// Prevents partitions from starving. librdkafka refills a full queue from the same partitions every time, so under
// back pressure it reads the others only when those are exhausted. They get a turn in which only they are fetched.
class Turns {
 public:
  using Ends = std::map<int32_t, int64_t>;

  void CountRecord(int32_t partition, size_t bytes);
  // Call regularly with the end offsets of the partitions that have unread records.
  void SetBacklog(Ends backlog);
  // When a turn begins or ends, returns the part of `positions` to fetch from now on.
  std::optional<Positions> Next(const Positions& positions);

 private:
  size_t bytes_ = 0;             // since the last decision
  std::optional<Ends> backlog_;  // present when a decision is due
  std::set<int32_t> unserved_;   // had a backlog when the round began, and no record since
  Ends selected_;                // empty while all partitions are fetched
};

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_TURNS_H_

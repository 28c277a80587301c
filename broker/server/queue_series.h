#ifndef PENSTOCK_BROKER_SERVER_QUEUE_SERIES_H_
#define PENSTOCK_BROKER_SERVER_QUEUE_SERIES_H_

#include <cstddef>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "broker/core/effects.h"
#include "broker/model/tenancy.h"

namespace penstock::broker {

// The label of what has no series of its own.
inline constexpr char kOther[] = "_other";

// Which queues have series of their own in the metrics: those that most tasks were enqueued to. The others are one,
// "_other". Its counters count what grows in a queue while that is one of the others, from the broker's start on: so
// they never fall, whatever queues leave it, come back or are deleted.
class QueueSeries {
 public:
  explicit QueueSeries(size_t queues_max) : queues_max_(queues_max) {}

  // In the order of their names, the sum of the others last: what metrics tell of a queue is set there, and no more.
  std::vector<QueueView> Take(std::vector<QueueView> queues, const TenantOf& tenant_of = nullptr);

 private:
  const size_t queues_max_;
  bool started_ = false;
  QueueId newest_;                                  // that was seen
  absl::flat_hash_map<QueueId, QueueView> others_;  // as they were last
  bool has_others_ = false;
  QueueView grown_;  // counters of "_other"
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_QUEUE_SERIES_H_

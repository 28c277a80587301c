#ifndef PENSTOCK_BROKER_CORE_STATS_COLLECTOR_H_
#define PENSTOCK_BROKER_CORE_STATS_COLLECTOR_H_

#include <cstddef>
#include <deque>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "broker/core/state/core_state.h"
#include "broker/model/task_stats.h"

namespace penstock::broker::stats {

// Counts outcomes and durations by queue and task type until the API takes them (broker/api/stats/recorder.h). The
// counts influence no decision, and are not part of deltas or checkpoints.
class Collector {
 public:
  // Per sample. Further types share one tally per queue.
  static constexpr size_t kTypesMax = 4'096;

  explicit Collector(const CoreState& state) : state_(state) {}

  // Call after recovery, so that earlier enqueues are not reported again.
  void Restore();

  // The reference is valid until Take.
  Tally& Of(QueueState* queue, TypeId type) {
    if (queue->stats.type != type || queue->stats.tally == nullptr) Select(queue, type);
    return *queue->stats.tally;
  }

  // Moves the queue's enqueue count into the sample. Call before deleting a queue.
  void Close(QueueState* queue);
  Sample Take(Time now);

 private:
  void Select(QueueState* queue, TypeId type);

  const CoreState& state_;
  std::deque<Sample::Type> types_;
  absl::flat_hash_map<std::pair<QueueId, TypeId>, Tally*> index_;
  decltype(Sample::enqueued) enqueued_;
};

}  // namespace penstock::broker::stats

#endif  // PENSTOCK_BROKER_CORE_STATS_COLLECTOR_H_

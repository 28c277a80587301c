#ifndef PENSTOCK_BROKER_CORE_STATS_COLLECTOR_H_
#define PENSTOCK_BROKER_CORE_STATS_COLLECTOR_H_

#include <cstddef>
#include <deque>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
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

  explicit Collector(CoreState& state) : state_(state) {}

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

  // Only queues that were marked as changed are visited, so that idle queues cost nothing.
  void MarkChanged(QueueState* queue) {
    if (!std::exchange(queue->stats.active, true)) active_.push_back(queue->id);
    if (!std::exchange(queue->stats.unsampled, true)) unsampled_.insert(queue->id);
  }
  // Marks the queues whose counters have changed in this batch.
  void MarkBatch() {
    for (QueueState* queue : state_.changes().queues) MarkChanged(queue);
  }
  // Returns the next queue that has changed since this last returned it, or an empty ID. It may have been deleted.
  QueueId TakeUnsampled(QueueId after);

 private:
  void Select(QueueState* queue, TypeId type);

  CoreState& state_;
  std::deque<Sample::Type> types_;
  absl::flat_hash_map<std::pair<QueueId, TypeId>, Tally*> index_;
  decltype(Sample::enqueued) enqueued_;
  std::vector<QueueId> active_;  // changed since Take
  absl::btree_set<QueueId> unsampled_;
};

}  // namespace penstock::broker::stats

#endif  // PENSTOCK_BROKER_CORE_STATS_COLLECTOR_H_

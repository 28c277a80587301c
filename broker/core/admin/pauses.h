#ifndef PENSTOCK_BROKER_CORE_ADMIN_PAUSES_H_
#define PENSTOCK_BROKER_CORE_ADMIN_PAUSES_H_

#include <tuple>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/status/status.h"
#include "broker/core/dispatch/meters.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker {

// What operators pause: queues, and types, groups and FIFO keys of a queue, for a time or until they resume them. A
// pause stands in QueueState::pauses, which its queue's record keeps, and lasts as long as it stands there. A queue is
// none of the dispatcher's choices then (ready_index.h); what is of a part of one waits as for a throttle (meters.h).
//
// Whoever changes a queue's pauses stores its record and tells the dispatcher (queue_admin.h).
class Pauses {
 public:
  Pauses(CoreContext& context, Meters& meters) : context_(context), meters_(meters) {}

  // In place of what was said of the part before. `until` kNever: until it is resumed. FailedPrecondition: too many
  // parts of the queue are paused.
  absl::Status Pause(QueueState* queue, const QueuePart& part, Time until);
  // Neither paused nor cooled any more. Harmless if it is neither.
  void Resume(QueueState* queue, const QueuePart& part);
  // The queue is about to be deleted.
  void Forget(QueueState* queue);
  // After a recovery.
  void Restore();

  // Ends pauses whose time is over, up to a bounded number, and returns their queues.
  std::vector<QueueState*> EndDue();
  Time next_end() const { return ends_.empty() ? kNever : std::get<Time>(*ends_.begin()); }

 private:
  void Begin(const QueueState& queue, const QueuePart& part, Time until);
  void End(QueueState* queue, const QueuePart& part);

  CoreContext& context_;
  Meters& meters_;
  absl::btree_set<std::tuple<Time, QueueId, QueuePart>> ends_;  // of those that end by themselves
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_PAUSES_H_

#ifndef PENSTOCK_BROKER_CORE_USAGE_SLOTS_H_
#define PENSTOCK_BROKER_CORE_USAGE_SLOTS_H_

// A slot counts in its task's current queue, from the enqueue until the slot is finished.

#include "broker/core/state/core_context.h"
#include "broker/core/usage/sizes.h"

namespace penstock::broker::usage {

// Reads the slot's size from its block. An empty `queue` means the one that the block names.
void ReleaseSlot(CoreContext& context, TaskId task, QueueId queue);

inline void ReleaseSlot(CoreContext& context, const Lease& lease, QueueState* queue) {
  if (lease.slot_size == 0) return ReleaseSlot(context, lease.task, queue->id);
  if (context.state.coverage().HasSlot(lease.task)) context.state.AddStoredBytes(queue, -SlotBytes(lease.slot_size));
}

void MoveSlot(CoreState& state, TaskId task, const TaskBlock& block, QueueState* from, QueueState* to);

}  // namespace penstock::broker::usage

#endif  // PENSTOCK_BROKER_CORE_USAGE_SLOTS_H_

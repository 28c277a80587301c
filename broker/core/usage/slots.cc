#include "broker/core/usage/slots.h"

namespace penstock::broker::usage {

void ReleaseSlot(CoreContext& context, TaskId task, QueueId queue) {
  const BlockId id(task.block());
  const BlockState* state = context.state.FindBlock(id);
  if (!context.state.coverage().HasSlot(task) || state == nullptr || state->is_finished(task.slot())) return;
  const auto block = context.blocks.LoadSlot(id, task.slot());
  if (!block.ok()) return context.Unreadable(block.status(), "the size of task " + task.ToString());
  context.state.AddStoredBytes(queue.empty() ? (*block)->lane_of(task.slot()).queue : queue,
                               -SlotBytes((*block)->spec(task.slot()).size()));
}

void MoveSlot(CoreState& state, TaskId task, const TaskBlock& block, QueueState* from, QueueState* to) {
  if (!state.coverage().HasSlot(task)) return;
  const int64_t bytes = SlotBytes(block.spec(task.slot()).size());
  state.AddStoredBytes(from, -bytes);
  state.AddStoredBytes(to, bytes);
}

}  // namespace penstock::broker::usage

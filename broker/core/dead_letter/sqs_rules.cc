#include "broker/core/dead_letter/sqs_rules.h"

#include <algorithm>

#include "broker/core/dead_letter/relocate.h"

namespace penstock::broker::dead_letter {

bool RoutesRejection(const Lifecycle::StoredTask& task, const QueueState& source, const QueueState& target) {
  if (!CanRelocate(task)) return false;
  return task.extras().follows_retention || source.metadata->version != 0 || target.metadata->version != 0;
}

bool HasUnlimitedReceives(Lifecycle& lifecycle, const Lifecycle::StoredTask* task, const QueueState& queue, bool sqs) {
  if (!queue.settings.dead_letter_queue.empty()) return false;
  if (task == nullptr || task->block == nullptr) return sqs;
  const SlotExtras& extras = task->extras();
  // The retention period still ends a dead letter that keeps crashing a native worker.
  if (!sqs) return extras.follows_retention && lifecycle.WasDeadLettered(task->id);
  if (extras.retry.empty() || extras.follows_retention) return true;
  // A workflow waits for its child to fail, and a single attempt promises that the task runs at most once.
  const bool needs_limit = extras.parent.task != 0 || extras.retry.On(queue.settings.retry_policy).max_attempts == 1;
  return !needs_limit || lifecycle.WasDeadLettered(task->id);
}

Time LifeEndInTarget(const Lifecycle::StoredTask& task, Span retention, Time arrival) {
  const SlotExtras& extras = task.extras();
  if (task.lane.fifo || !extras.follows_retention || extras.life_timeout == 0) return arrival + retention;
  // As in SQS, the period of a standard message continues. Unlike in SQS, it starts again if nothing of it is left.
  const Time start =
      Lifecycle::LifeEnd(extras, task.block->create_time(), task.record.get(), /*queue=*/nullptr) - extras.life_timeout;
  return (start + retention > arrival ? start : arrival) + retention;
}

Time RetentionEnd(CoreState& state, const records::TaskRecord& record) {
  if (static_cast<State>(record.state()) != State::kDead) return 0;
  const QueueState* queue = state.FindQueue(QueueId(record.queue_id()));
  if (queue == nullptr) return 0;
  Span retention = queue->metadata->message_retention;
  Time start = record.end_time();
  if (static_cast<DeadReason>(record.dead_reason()) == DeadReason::kTimedOut) {
    // A message times out early if its next attempt would be too late. Its period began when it was last due or before.
    start = std::min<Time>(start, record.run_time());
  } else if (const QueueState* target = state.FindQueue(queue->settings.dead_letter_queue)) {
    retention = std::max(retention, target->metadata->message_retention);
  }
  return retention == 0 ? 0 : start + retention;
}

}  // namespace penstock::broker::dead_letter

// Tasks that are due, but must not overlap with their predecessor or with a stuck handler.
//
// The check happens at delivery, so no update, redrive or clock change can bypass it. A task that fails the check is
// parked: it gets a timer, and is woken early when the obstacle is gone.

#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker {

std::optional<Lifecycle::Obstacle> Lifecycle::ObstacleOf(const StoredTask& task) {
  if (!task.record) return std::nullopt;
  if (const stuck::Hold* hold = stuck_table_.Find(task.id)) return Obstacle{task.id, hold};
  const TaskId predecessor(task.record->predecessor_id());
  if (predecessor.empty() || WasHandedOut(*task.record)) return std::nullopt;
  if (const stuck::Hold* hold = stuck_table_.Find(predecessor)) return Obstacle{predecessor, hold};
  const auto unique = ReadUniqueKey(task.lane.queue, task.extras().unique_key);
  if (!unique || unique->successor_id() != task.id.value() || !Unfinished(predecessor)) return std::nullopt;
  return Obstacle{predecessor, nullptr};
}

bool Lifecycle::ParkIfObstructed(const StoredTask& task) {
  // Matters only if the predecessor is lost to corruption, and so never wakes the task.
  constexpr Span kRecheck = 10 * kMinute;
  // Matters only after a restart, which loses successors_of_stuck_.
  constexpr Span kSuccessorRecheck = 30 * kSecond;

  const std::optional<Obstacle> obstacle = ObstacleOf(task);
  if (!obstacle) return false;
  const bool follows_stuck = obstacle->hold != nullptr && obstacle->task != task.id;
  if (follows_stuck) successors_of_stuck_[obstacle->task] = task.id;
  const Time until = context_.now.wall + (follows_stuck ? kSuccessorRecheck : kRecheck);
  records::TaskRecord record = *task.record;
  record.set_parked_until(FreeDue(task, *LaneFor(task.lane, task.group), until));
  Requeue(task, WasHandedOut(record) ? State::kRetryable : State::kScheduled, record.parked_until(), &record);
  return true;
}

void Lifecycle::Unpark(TaskId id) {
  const Time now = context_.now.wall;
  const auto task = Load(id);
  if (!task.ok() && !absl::IsNotFound(task.status())) context_.Unreadable(task.status(), "task " + id.ToString());
  // LeaveLane fails for a task that has finished or was purged.
  if (!task.ok() || !task->parked() || task->record->run_time() <= now || !LeaveLane(*task).ok()) return;
  // The dispatcher may be running. It would miss a timer that is added behind the lane's cursor.
  const bool behind_cursor = TimerPosition{now, id} <= LaneFor(task->lane, task->group)->due_cursor();
  task->record->clear_parked_until();
  Requeue(*task, State::kAvailable, behind_cursor ? now + 1 : now, task->record.get());
}

void Lifecycle::WakeAfterStuckHandler(TaskId task) {
  Unpark(task);
  if (const auto successor = successors_of_stuck_.extract(task)) Unpark(successor.mapped());
}

}  // namespace penstock::broker

// Waiting tasks that leave their lane other than to a worker, and finished ones that come back or are forgotten.

#include "broker/core/files/task_files.h"
#include "broker/core/lookup/key_index.h"
#include "broker/core/output/streams.h"
#include "broker/core/quarantine/suspicion.h"
#include "broker/core/releases/counts.h"
#include "broker/core/releases/types.h"
#include "broker/core/state/lane_head.h"
#include "broker/core/tasks/changed_spec.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/usage/slots.h"
#include "broker/storage/task_records.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

TimerKind KindOf(State waiting) {
  if (waiting == State::kBlocked) return TimerKind::kBlocked;
  return waiting == State::kRetryable   ? TimerKind::kRetryable
         : waiting == State::kScheduled ? TimerKind::kPostponed
                                        : TimerKind::kReturned;
}

}  // namespace

absl::Status Lifecycle::LeaveLane(const StoredTask& task) {
  Lane* lane = context_.state.FindLane(task.lane);
  const auto size = [&] { return static_cast<int64_t>(task.waiting_bytes()); };
  if (task.record) {
    const auto state = static_cast<State>(task.record->state());
    if (state != State::kRetryable && state != State::kAvailable && state != State::kScheduled &&
        state != State::kBlocked) {
      return absl::FailedPreconditionError("the task is finished");
    }
    if (lane == nullptr || lane->id.value() != task.record->lane_id()) {
      return absl::NotFoundError("the task was purged");
    }
    timers_.Remove(lane, task.record->run_time(), task.id, KindOf(state));
    context_.state.CountBytes(lane->queue, task.id, -size());
    return absl::OkStatus();
  }
  if (lane == nullptr || lane->id != task.block->lane_of(task.id.slot()).lane) {
    return absl::NotFoundError("the task was purged");
  }
  BlockState* block = TouchBlockOf(task.id);
  if (block == nullptr) return absl::NotFoundError("task not found");
  context_.state.MarkGone(block, task.id.slot());
  context_.state.CountBytes(lane->queue, task.id, -size());
  if (task.extras().run_time != 0) {
    timers_.RemoveFromRun(lane, task.extras().run_time, task.id);
  } else {
    context_.state.ChangeFresh(lane, -1);
    context_.state.Count(lane->queue, Counter::kAvailable, -1);
    lane->MakeRest().left_out_of_turn = true;
    lane->rest->has_gaps = lane->key.fifo;
    lane->queue->front_seen = {};
  }
  return absl::OkStatus();
}

absl::StatusOr<Lifecycle::StoredTask> Lifecycle::LoadUnfinished(TaskId task) {
  auto stored = Load(task);
  // Of a task that was completed at its first attempt only history knows.
  if (absl::IsNotFound(stored.status()) && FinishedUnder(task)) {
    return absl::FailedPreconditionError("the task is completed");
  }
  return stored;
}

absl::Status Lifecycle::CancelWaiting(TaskId task, std::string_view reason) {
  ASSIGN_OR_RETURN(StoredTask stored, LoadUnfinished(task));
  RETURN_IF_ERROR(LeaveLane(stored));
  EndWaiting(stored, State::kCancelled, DeadReason::kNone, reason);
  return absl::OkStatus();
}

bool Lifecycle::MayExpire(const records::TaskRecord* record) {
  return record == nullptr ||
         (record->attempt() == 0 && !HasAttempts(*record) && !record->redriven() && !record->has_steps());
}

bool Lifecycle::WasPurged(TaskId task) {
  if (context_.state.FindLease(task) != nullptr) return false;
  auto stored = Load(task);
  if (!stored.ok() || (stored->record && IsFinal(static_cast<State>(stored->record->state())))) return false;
  const LaneId waits_in = stored->record ? LaneId(stored->record->lane_id()) : stored->block->lane_of(task.slot()).lane;
  const Lane* lane = context_.state.FindLane(stored->lane);
  return lane == nullptr || lane->id != waits_in;
}

bool Lifecycle::Unfinished(TaskId task) {
  if (context_.state.FindLease(task) != nullptr) return true;
  auto stored = Load(task);
  if (!stored.ok() || (stored->record && IsFinal(static_cast<State>(stored->record->state())))) return false;
  return !WasPurged(task);
}

void Lifecycle::FailPurgedWatches() {
  if (!watchers_.anybody()) return;
  for (TaskId task : watchers_.Tasks()) {
    if (WasPurged(task)) watchers_.Fail(task, absl::NotFoundError("the task was purged with its queue"));
  }
}

void Lifecycle::FinishPurged(TaskId task, const TaskBlock& block) {
  lookup::RemoveEntries(context_, lookup::EntriesOf(context_.keys, task, block.lane_of(task.slot()).queue,
                                                    block.spec(task.slot()), nullptr));
  DropUniqueKey(task, block);
  ReportDeletion(task, block);
  if (block.extras(task.slot()).has_files) files_->Deleted(task);
  Finish(task, nullptr, {});
}

void Lifecycle::Expire(const StoredTask& task, bool in_lane, DeadReason reason) {
  if (in_lane && !LeaveLane(task).ok()) return;
  EndWaiting(task, State::kDead, reason);
}

void Lifecycle::Drop(const StoredTask& task) {
  ++context_.state.FindQueue(task.lane.queue)->times.dropped;
  EndWaiting(task, State::kDead, DeadReason::kDropped);
}

void Lifecycle::EndWaiting(const StoredTask& task, State state, DeadReason reason, std::string_view cancel_reason) {
  QueueState* queue = context_.state.FindQueue(task.lane.queue);
  context_.Promise(*queue);
  records::TaskRecord record = task.record ? *task.record : NewRecord(task);
  if (state == State::kCancelled && !record.ending()) record.set_cancel_reason(std::string(cancel_reason));
  ClearStop(&record);
  if (record.has_journal() && DeferEnd(task, state, reason, &record)) return;
  state == State::kDead ? RetireUniqueKeyOf(task, &record) : ReleaseUniqueKeyOf(task);
  if (state != State::kDead) KeepInput(task, queue, &record);
  PutFinalRecord(task.id, queue, state, reason,
                 task.block != nullptr ? task.extras().result_retention.value_or(-1) : -1, &record);
  if (task.block != nullptr) ReportFailure(task.id, task.extras().parent, record);
  Finish(task.id, queue,
         {.state = state,
          .reason = reason,
          .type = task.type,
          .lane = task.lane,
          .attempt = record.attempt(),
          .record = &record});
}

void Lifecycle::MoveHold(Lane* lane, TaskId task, Time due) {
  if (lane->FindHold(task) != nullptr) context_.state.PutHold(lane, KeyHold{task, due});
}

void Lifecycle::CountStored(QueueState* queue, const StoredTask& task) {
  if (task.block == nullptr) return;
  context_.state.CountBytes(queue, task.id, static_cast<int64_t>(task.spec().size()));
}

void Lifecycle::Requeue(const StoredTask& task, State state, Time due, records::TaskRecord* record) {
  Lane* lane = LaneFor(LaneOf(*record), task.group);
  due = FreeDue(task, *lane, due);
  record->set_state(static_cast<uint32_t>(state));
  record->set_lane_id(lane->id.value());
  record->set_run_time(due);
  PutRecord(task.id, *record);
  timers_.Add(lane, due, task.id, 1, KindOf(state));
  CountStored(lane->queue, task);
  MoveHold(lane, task.id, due);
  NotifyWatchers(task.id, state, record->attempt());
}

absl::Status Lifecycle::RunNow(TaskId task) {
  ASSIGN_OR_RETURN(StoredTask stored, LoadUnfinished(task));
  if (stored.stopped()) return ReplayStopped(stored);
  QueueState* queue = context_.state.FindQueue(stored.lane.queue);
  records::TaskRecord record;
  if (stored.record) {
    switch (static_cast<State>(stored.record->state())) {
      case State::kDead:
        return Redrive(std::move(stored));
      case State::kRetryable:
      case State::kScheduled:
        break;
      default:
        return absl::FailedPreconditionError("the task is not scheduled, retryable or dead");
    }
    record = *stored.record;
  } else {
    if (stored.extras().run_time <= context_.now.wall) {
      return absl::FailedPreconditionError("the task is already available");
    }
    record = NewRecord(stored);
  }
  RETURN_IF_ERROR(LeaveLane(stored));
  context_.Promise(*queue);
  // It becomes due by this: its life begins now.
  if (!stored.record || (static_cast<State>(stored.record->state()) == State::kScheduled &&
                         stored.record->run_time() > context_.now.wall)) {
    BeginLife(stored, &record);
  }
  Requeue(stored, State::kAvailable, context_.now.wall, &record);
  return absl::OkStatus();
}

// --- finished tasks ---

absl::Status Lifecycle::Redrive(StoredTask task) {
  RETURN_IF_ERROR(CheckKeyAllowsRedrive(task, task.lane.queue));
  RETURN_IF_ERROR(workflows_->Revive(task));
  records::TaskRecord& record = *task.record;
  QueueState* queue = context_.state.FindQueue(task.lane.queue);
  context_.Promise(*queue);
  context_.commit.Delete(Family::kIndex, context_.keys.Done(queue->id, State::kDead, record.end_time(), task.id));
  context_.commit.Delete(Family::kIndex, context_.keys.Retention(record.forget_time(), task.id));
  context_.state.Count(queue, Counter::kDead, -1);
  // Its type may have passed to another release while it was dead.
  if (!record.release().empty()) SetStartedType(releases::PinnedType(context_, task.type, record.release()), &record);
  releases::Count(context_, record, releases::Change::kAdd);
  quarantine::ClearSuspicion(&record);
  record.clear_predecessor_id();
  record.set_attempt_base(record.attempt());
  record.set_redriven(true);
  if (!IsDeadLetter(record, queue->name)) context_.schedule_runs.Redriven(task.id);
  record.clear_end_time();
  record.clear_forget_time();
  record.clear_dead_reason();
  BeginLife(task, &record);
  Requeue(task, State::kAvailable, context_.now.wall, &record);
  RetakeUniqueKey(task);
  return absl::OkStatus();
}

void Lifecycle::Forget(TaskId task, const records::TaskRecord& record, Forgetting why) {
  const auto state = static_cast<State>(record.state());
  const QueueId queue_id(record.queue_id());
  if (why == Forgetting::kPurged) context_.schedule_runs.Deleted(task);
  const absl::StatusOr<lookup::Entries> entries = lookup::ReadEntries(context_, task, record);
  entries.ok() ? lookup::RemoveEntries(context_, *entries)
               : context_.Unreadable(entries.status(), "task " + task.ToString());
  context_.commit.Delete(Family::kTasks, context_.keys.TaskRecord(task));
  const uint32_t attempts = record.attempt_records();
  for (uint32_t i = attempts > kAttemptRecordsMax ? attempts - kAttemptRecordsMax : 0; i < attempts; ++i) {
    context_.commit.Delete(Family::kTasks, context_.keys.Attempt(task, i));
  }
  for (uint32_t i = 0; i < record.log_records(); ++i) {
    context_.commit.Delete(Family::kTasks, context_.keys.Log(task, i));
  }
  CountStop(record, -1);
  if (!IsFinal(state)) releases::Count(context_, record, releases::Change::kRemove);
  if (record.has_journal()) workflows_->Deleted(task);
  if (record.has_journal()) dead_hooks_.Forget(task);
  if (record.has_output()) streams_->Deleted(task, why);
  if (record.has_files() || (state != State::kCompleted && state != State::kCancelled)) files_->Deleted(task);
  if (record.has_result()) context_.commit.Delete(Family::kTasks, context_.keys.Result(task));
  if (record.has_checkpoint()) context_.commit.Delete(Family::kTasks, context_.keys.Checkpoint(task));
  if (IsFinal(state)) {
    context_.commit.Delete(Family::kIndex, context_.keys.Done(queue_id, state, record.end_time(), task));
    context_.commit.Delete(Family::kIndex, context_.keys.Retention(record.forget_time(), task));
  }
  QueueState* queue = context_.state.FindQueue(queue_id);
  if (state == State::kDead && queue != nullptr) {
    context_.state.Count(queue, Counter::kDead, -1);
    ReleaseKey(LaneOf(record), task);
  }
  ReleaseSources(task, record, /*keeps_blocking=*/false);
  // Completed and cancelled tasks left their slot when they ended.
  if (state == State::kCompleted || state == State::kCancelled) return;
  if (why == Forgetting::kRetentionEnded) ForgetRetiredKeyOf(task, record);
  if (record.revision() != 0 && why == Forgetting::kPurged) {
    DropChange(task, queue_id);
  } else if (record.revision() != 0) {
    DeleteChangedSpec(context_, task);
  }
  if (BlockState* state_of_block = TouchBlockOf(task)) {
    if (why == Forgetting::kPurged) {
      auto block = context_.blocks.Load(state_of_block->id, state_of_block->compacted);
      if (block.ok() && record.revision() == 0) DropUniqueKey(task, **block);
      if (block.ok() && state != State::kDead) ReportDeletion(task, **block);
    }
    usage::ReleaseSlot(context_, task, queue_id);
    FreeSlot(task, {false, true, 0}, state_of_block);
  }
}

}  // namespace penstock::broker

// What is done to a waiting task from outside beside cancelling it: it becomes another, is deleted, or makes room.
// Methods of Lifecycle, of which lifecycle.cc has the rest.

#include <algorithm>
#include <string>
#include <utility>

#include "broker/core/files/task_files.h"
#include "broker/core/lookup/key_index.h"
#include "broker/core/output/streams.h"
#include "broker/core/quarantine/suspicion.h"
#include "broker/core/tasks/changed_spec.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/usage/slots.h"
#include "broker/storage/task_records.h"
#include "common/status.h"

namespace penstock::broker {

bool Lifecycle::WasHandedOut(const records::TaskRecord& record) {
  return record.handed_out() || record.attempt() > 0 || HasAttempts(record);
}

// A timer of its own must not stand where the timer of its block's run stands, or will stand when the tasks before it
// have been taken: it would be written over.
Time Lifecycle::FreeDue(const StoredTask& task, const Lane& lane, Time due) {
  if (task.block == nullptr) return due;
  const TaskBlock::Entry& entry = task.block->lane_of(task.id.slot());
  return entry.lane == lane.id && task.block->extras(task.id.slot()).run_time == due ? due + 1 : due;
}

namespace {

Time FirstDue(const Lifecycle::StoredTask& task, const records::TaskRecord& record) {
  if (record.life_end() != 0) return record.life_end() - task.extras().life_timeout;
  if (record.redriven()) return record.run_time();  // its life began with its redrive, at the earliest
  return std::max(task.block != nullptr ? task.block->extras(task.id.slot()).run_time : 0, Time{record.create_time()});
}

}  // namespace

absl::StatusOr<UpdateReply> Lifecycle::Change(const StoredTask& stored, const TaskChange& change) {
  const NewTask& task = *change.task;
  const Time now = context_.now.wall;
  const Place& place = change.place;
  QueueState* from = context_.state.FindQueue(stored.lane.queue);
  QueueState* to = place.queue;
  RETURN_IF_ERROR(LeaveLane(stored));
  context_.Promise(*from);
  context_.Promise(*to);
  MoveUniqueKey(stored, to->id, change.unique_key);
  usage::MoveSlot(context_.state, stored.id, *stored.block, from, to);
  records::TaskRecord record = stored.record ? *stored.record : NewRecord(stored);
  lookup::RemoveEntries(context_, lookup::EntriesOf(context_.keys, stored.id, from->id, stored.spec(), &record));
  lookup::AddEntries(context_, lookup::EntriesOf(context_.keys, stored.id, to->id, task.spec, &record), task.type,
                     task.group);
  if (to != from || change.unique_key != stored.extras().unique_key) record.clear_predecessor_id();
  if (to != from) {
    streams_->QueueChanged(stored.id);
    context_.summaries.NoteMove(stored.id, to->id);
  }
  if (task.has_files || stored.extras().has_files) files_->ReplaceInputs(stored.id, task.spec);
  if (stored.parked()) record.set_run_time(now);
  record.clear_parked_until();
  Lane* lane = LaneFor(place.lane, place.group);
  const Time due = FreeDue(stored, *lane, change.run_time ? std::max(*change.run_time, now) : Time{record.run_time()});
  MoveHold(lane, stored.id, due);
  if (stored.lane != place.lane) ReleaseKey(stored.lane, stored.id);

  SlotExtras extras;
  extras.terms() = task;
  extras.parent = stored.extras().parent;
  extras.depth = stored.extras().depth;
  extras.follows_retention = stored.extras().follows_retention && task.life_timeout == stored.extras().life_timeout;
  if (task.start_within > 0) extras.expire_time = due + task.start_within;
  if (!task.retry.empty()) extras.retry = RetryPolicyChange::To(task.retry.On(to->settings.retry_policy));
  // Its unique key stays, and for how long.
  extras.unique_key = change.unique_key;
  extras.unique_window = stored.extras().unique_window;
  extras.unique_waiting = stored.extras().unique_waiting;
  PutChangedSpec(context_, stored.id, MakeSpecRecord(extras, task.spec, place.group), stored.changed != nullptr);

  State state = State::kAvailable;
  TimerKind kind = TimerKind::kReturned;
  if (due > now) {
    state = WasHandedOut(record) ? State::kRetryable : State::kScheduled;
    kind = state == State::kRetryable ? TimerKind::kRetryable : TimerKind::kPostponed;
  }
  quarantine::ClearSuspicion(&record);
  SetLane(place.lane, place.type, task.priority, &record);
  record.set_state(static_cast<uint32_t>(state));
  record.set_lane_id(lane->id.value());
  record.set_run_time(due);
  record.set_revision(record.revision() + 1);
  // Its life counts from when it is first due, which is what changes of a task that no worker has had.
  const Time first_due = WasHandedOut(record) ? FirstDue(stored, record) : due;
  record.set_life_end(extras.life_timeout > 0 ? first_due + extras.life_timeout : 0);
  PutRecord(stored.id, record);
  timers_.Add(lane, due, stored.id, 1, kind);
  context_.state.CountBytes(to, stored.id, static_cast<int64_t>(task.spec.size()));
  // The janitor looks through a block for what expires: by the slots, and the tasks that left their place.
  BlockState* block = TouchBlockOf(stored.id);
  if (block != nullptr && !block->is_gone(stored.id.slot())) context_.state.MarkGone(block, stored.id.slot());
  NoteDeadline(stored.id, DeadlineOf(extras, record.create_time(), &record, to).time);
  NotifyWatchers(stored.id, state, record.attempt());
  return UpdateReply{record.revision(), due};
}

absl::Status Lifecycle::Delete(TaskId task) {
  if (context_.state.FindLease(task) != nullptr) {
    return absl::FailedPreconditionError("the task is running; cancel it first");
  }
  ASSIGN_OR_RETURN(const StoredTask stored, LoadUnfinished(task));
  const State state = stored.record ? static_cast<State>(stored.record->state()) : State::kAvailable;
  if (state == State::kCompleted) return absl::FailedPreconditionError("the task is completed");
  if (!IsFinal(state)) {
    RETURN_IF_ERROR(LeaveLane(stored));
    ReleaseKey(stored.lane, task);
  }
  context_.Promise(*context_.state.FindQueue(stored.lane.queue));
  if (stored.record) {
    Forget(task, *stored.record, Forgetting::kPurged);
  } else {
    FinishPurged(task, *stored.block);
  }
  if (stored.block != nullptr) {
    const TaskBlock& block = *stored.block;
    timers_.CutFromRun(block.lane_of(task.slot()).lane, block.extras(task.slot()).run_time, task);
  }
  watchers_.Fail(task, absl::NotFoundError("the task was deleted"));
  return absl::OkStatus();
}

bool Lifecycle::MayBeReplaced(const StoredTask& task) {
  // A moved task may have inherited output or files, which the producer of a replacement must not read.
  if (task.record && (task.record->has_output() || task.record->has_files())) return false;
  return task.block != nullptr && context_.state.FindLease(task.id) == nullptr &&
         (!task.record || (!IsFinal(static_cast<State>(task.record->state())) && !WasHandedOut(*task.record)));
}

}  // namespace penstock::broker

// The transitions into and out of the state `blocked`, and the reports of children. flows/ decides when they happen.

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "broker/core/quarantine/suspicion.h"
#include "broker/core/tasks/last_attempt.h"
#include "broker/core/tasks/lifecycle.h"
#include "common/status.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

void MarkStarted(const CoreState& state, records::TaskRecord* record) {
  const TypeId type(record->type_id());
  if (state.PrecedenceOf(type) != kStartedPrecedence)
    record->set_type_id(WithPrecedence(type, kStartedPrecedence).value());
}

// When a stopped workflow is replayed without a retry.
Time NextReplay(const records::TaskRecord::Stop& stop, Time now) {
  if (static_cast<flows::StopReason>(stop.reason()) != flows::StopReason::kMismatch) return flows::kIndefinite;
  return now + std::clamp<Span>((now - stop.time()) / 4, kSecond, 10 * kMinute);
}

}  // namespace

void Lifecycle::NoteStep(Lease* lease, TypeId type) {
  records::TaskRecord record = RecordOf(*lease);
  const bool first = !context_.state.IsStartedHandler(TypeId(record.type_id()));
  // An operator may have moved the task to another release during this run.
  if (!first) type = RegisteredType(TypeId(record.type_id()));
  const auto type_id =
      WithStepCosts(WithIsolation(type, IsolationOf(lease->type)), HasStepCosts(TypeId(record.type_id()))).value();
  if (record.has_steps() && record.attempt_base() == lease->attempt - 1u && record.type_id() == type_id &&
      record.lost_runs() == 0 && !record.has_stop())
    return;
  ClearStop(&record);
  quarantine::ClearSuspicion(&record);
  MakeExceptional(lease, &record);
  record.set_has_journal(true);
  record.set_has_steps(true);
  record.set_attempt_base(lease->attempt - 1u);
  if (first) SetStartedType(type, &record);
  record.set_type_id(type_id);
  PutRecord(lease->task, record);
}

void Lifecycle::NoteStepCosts(Lease* lease) {
  records::TaskRecord record = RecordOf(*lease);
  if (HasStepCosts(TypeId(record.type_id()))) return;
  MakeExceptional(lease, &record);
  record.set_type_id(WithStepCosts(TypeId(record.type_id()), true).value());
  PutRecord(lease->task, record);
}

void Lifecycle::NoteProvisionalStep(Lease* lease) {
  records::TaskRecord record = RecordOf(*lease);
  MakeExceptional(lease, &record);
  record.set_has_journal(true);
  record.set_has_steps(true);
  PutRecord(lease->task, record);
}

absl::StatusOr<records::TaskRecord> Lifecycle::NewRecordWithTimer(const StoredTask& task) {
  records::TaskRecord record = NewRecord(task);
  RETURN_IF_ERROR(LeaveLane(task));
  Lane* lane = LaneFor(task.lane, task.group);
  const bool scheduled = record.run_time() > context_.now.wall;
  if (scheduled) {
    timers_.CutFromRun(lane->id, record.run_time(), task.id);  // so that it keeps its position
  } else {
    record.set_run_time(FreeDue(task, *lane, record.run_time()));
  }
  record.set_state(static_cast<uint32_t>(scheduled ? State::kScheduled : State::kAvailable));
  record.set_lane_id(lane->id.value());
  timers_.Add(lane, record.run_time(), task.id, 1, scheduled ? TimerKind::kPostponed : TimerKind::kReturned);
  CountStored(lane->queue, task);
  return record;
}

absl::Status Lifecycle::NoteJournal(const StoredTask& task) {
  if (task.record && task.record->has_journal()) return absl::OkStatus();
  Lease* lease = context_.state.FindLease(task.id);
  records::TaskRecord record = lease != nullptr ? RecordOf(*lease) : task.record ? *task.record : NewRecord(task);
  if (lease != nullptr) {
    MakeExceptional(lease, &record);
  } else if (!task.record) {
    ASSIGN_OR_RETURN(record, NewRecordWithTimer(task));
  }
  record.set_has_journal(true);
  PutRecord(task.id, record);
  return absl::OkStatus();
}

absl::Status Lifecycle::Suspend(Lease* lease, std::string_view worker, const std::vector<std::string>& steps) {
  if (lease->cancel_requested) {
    FinishCancelled(lease, worker, true);
    return absl::OkStatus();
  }
  records::TaskRecord record = RecordOf(*lease);
  ASSIGN_OR_RETURN(const StoredTask stored, LoadRunning(*lease, record));
  ASSIGN_OR_RETURN(const Time due, workflows_->Await(lease->task, steps));
  EndAttempt(*lease, {.kind = AttemptEnd::kSuspended, .reported = true}, &record);
  MarkStarted(context_.state, &record);
  Return(lease, &stored, std::move(record), due, TimerKind::kBlocked);
  return absl::OkStatus();
}

void Lifecycle::Stop(Lease* lease, std::string_view worker, const TaskOutcome& outcome) {
  if (lease->cancel_requested) return FinishCancelled(lease, worker, true);
  LoadDetails(lease);
  const auto reason = static_cast<uint32_t>(workflows_->Stop(*lease, outcome.stop));
  records::TaskRecord record = RecordOf(*lease);
  AttemptEnd end{.kind = AttemptEnd::kFailed, .worker = worker, .error = outcome.error, .reported = true};
  if (reason == static_cast<uint32_t>(flows::StopReason::kNone)) {
    // Unlike after other rejections, the worker has not called its dead hook.
    EndAttempt(*lease, end, &record);
    return Reject(lease, std::move(record), DeadReason::kRejected);
  }
  if (!record.has_stop()) {
    record.mutable_stop()->set_time(context_.now.wall);
    CountStop(record, 1);
  }
  records::TaskRecord::Stop* stop = record.mutable_stop();
  const bool repeated =
      stop->reason() == reason && stop->step() == outcome.stop_step && stop->message() == outcome.stop_message;
  stop->set_reason(reason);
  stop->set_step(std::string(outcome.stop_step));
  stop->set_message(std::string(outcome.stop_message));
  stop->set_last_time(context_.now.wall);
  const Time due = NextReplay(*stop, context_.now.wall);
  record.set_has_journal(true);
  record.set_has_steps(true);
  end.kind = repeated ? AttemptEnd::kStoppedAgain : AttemptEnd::kStopped;
  EndAttempt(*lease, end, &record);
  MarkStarted(context_.state, &record);
  const auto stored = LoadRunning(*lease, record);
  Return(lease, stored.ok() ? &*stored : nullptr, std::move(record), due, TimerKind::kBlocked);
}

absl::Status Lifecycle::ReplayStopped(const StoredTask& task) {
  if (WasPurged(task.id)) return absl::NotFoundError("the task was purged");
  if (context_.state.FindLease(task.id) != nullptr || !task.blocked()) return absl::OkStatus();
  return Reblock(task, std::min<Time>(task.record->run_time(), context_.now.wall));
}

void Lifecycle::CountStop(const records::TaskRecord& record, int64_t change) {
  QueueState* queue = record.has_stop() ? context_.state.FindQueue(QueueId(record.queue_id())) : nullptr;
  if (queue != nullptr) context_.state.Count(queue, Counter::kStopped, change);
}

void Lifecycle::ClearStop(records::TaskRecord* record) {
  CountStop(*record, -1);
  record->clear_stop();
}

Lease Lifecycle::Borrow(const StoredTask& task, const records::TaskRecord& record) {
  QueueState* queue = context_.state.FindQueue(task.lane.queue);
  context_.Promise(*queue);
  context_.state.Count(queue, Counter::kRunning, 1);
  Lease lease;
  lease.task = task.id;
  lease.token = FencingToken(record.last_token());
  lease.queue = queue->id;
  lease.type = WithoutIsolation(task.type);
  lease.priority = task.priority;
  lease.fifo = task.lane.fifo;
  lease.lane_name = task.lane.name;
  lease.attempt = static_cast<uint16_t>(record.attempt());
  lease.exceptional = task.record != nullptr;
  lease.create_time = record.create_time();
  if (task.block != nullptr) lease.slot_size = static_cast<uint32_t>(task.block->spec(task.id.slot()).size());
  lease.SetTerms(task.block != nullptr ? task.extras() : SlotExtras());
  lease.has_unique_key = task.block != nullptr && !task.extras().unique_key.empty();
  if (task.block != nullptr) lease.identifiers = task.spec();
  return lease;
}

void Lifecycle::StartGraph(const StoredTask& task) {
  records::TaskRecord record = task.record ? *task.record : NewRecord(task);
  workflows_->GraphTaken(task.id, record.has_journal());
  record.set_has_journal(true);
  record.set_has_steps(true);
  MarkStarted(context_.state, &record);
  Lease lease = Borrow(task, record);
  Return(&lease, &task, std::move(record), flows::kIndefinite, TimerKind::kBlocked);
}

absl::Status Lifecycle::Reblock(const StoredTask& task, Time due) {
  if (due == task.record->run_time()) return absl::OkStatus();
  RETURN_IF_ERROR(LeaveLane(task));
  Lease lease = Borrow(task, *task.record);
  Return(&lease, &task, records::TaskRecord(*task.record), due, TimerKind::kBlocked);
  return absl::OkStatus();
}

absl::Status Lifecycle::EndBlocked(const StoredTask& task, const WorkflowEnd& end) {
  RETURN_IF_ERROR(LeaveLane(task));
  records::TaskRecord record = *task.record;
  Lease lease = Borrow(task, record);
  lease.start_time = end.start_time;
  const bool completed = end.state == State::kCompleted;
  if (!record.ending()) {
    // The whole run of a graph is one attempt.
    ++lease.attempt;
    EndAttempt(lease, {.kind = completed ? AttemptEnd::kCompleted : AttemptEnd::kGraphFailed, .error = end.error},
               &record);
  }
  if (completed) {
    if (end.has_files) record.mutable_files();
    StoreCompletion(&lease, "", end.result, end.content_type, std::move(record));
  } else {
    EndWithRecord(&lease, std::move(record), end.state, end.reason);
  }
  return absl::OkStatus();
}

bool Lifecycle::DeferEnd(Lease* lease, const WorkflowEnd& end, records::TaskRecord* record) {
  if (!workflows_->DeferEnd(lease->task, end.state, end.reason, end.result, end.content_type, record)) return false;
  quarantine::EndIsolation(record);
  Return(lease, nullptr, std::move(*record), flows::kIndefinite, TimerKind::kBlocked);
  return true;
}

bool Lifecycle::DeferEnd(const StoredTask& task, State state, DeadReason reason, records::TaskRecord* record) {
  if (!workflows_->DeferEnd(task.id, state, reason, "", "", record)) return false;
  quarantine::EndIsolation(record);
  Lease lease = Borrow(task, *record);
  Return(&lease, &task, std::move(*record), flows::kIndefinite, TimerKind::kBlocked);
  return true;
}

void Lifecycle::ReportFailure(TaskId child, const flows::ParentLink& parent, const records::TaskRecord& record) {
  if (parent.task == 0) return;
  if (static_cast<State>(record.state()) == State::kCancelled) {
    const std::string_view reason = record.cancel_reason();
    return workflows_->ChildEnded(child, parent,
                                  {false, reason.empty() ? "the task was cancelled" : reason, "cancelled"});
  }
  const records::AttemptRecord last = ReadLastAttempt(context_, child, record);
  const auto reason = static_cast<v1::DeadReason>(record.dead_reason());
  const bool by_attempt = reason != v1::DEAD_REASON_TIMED_OUT && reason != v1::DEAD_REASON_DROPPED;
  if (by_attempt && !(last.error_type().empty() && last.error_message().empty())) {
    return workflows_->ChildEnded(child, parent, {false, last.error_message(), last.error_type()});
  }
  const std::string type =
      absl::AsciiStrToLower(absl::StrReplaceAll(v1::DeadReason_Name(reason), {{"DEAD_REASON_", ""}, {"_", " "}}));
  workflows_->ChildEnded(child, parent, {false, "the task is dead", type});
}

void Lifecycle::ReportDeletion(TaskId child, const TaskBlock& block) {
  const flows::ParentLink& parent = block.extras(child.slot()).parent;
  if (parent.task != 0) workflows_->ChildEnded(child, parent, {false, "the task was deleted or purged", "deleted"});
}

}  // namespace penstock::broker

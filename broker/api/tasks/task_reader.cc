#include "broker/api/tasks/task_reader.h"

#include <utility>
#include <vector>

#include "broker/api/fields.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/workflows/specs.h"
#include "broker/api/workflows/task_overview.h"
#include "broker/core/files/records.h"
#include "broker/core/output/read.h"
#include "broker/model/labels.h"
#include "broker/model/precedence.h"
#include "broker/storage/history_reader.h"
#include "broker/storage/task_records.h"
#include "common/logging.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

absl::Status NoSuchTask(TaskId task) {
  return absl::NotFoundError("task " + task.ToString() +
                             " not found; it may have finished and passed its retention period, which ends at once if "
                             "result_retention is 0");
}

// Being due is a comparison, not a write: what the store has as scheduled, retryable or blocked is available once its
// time has come.
State StateAt(State stored, Time run_time, Time now) {
  const bool waits_for_time = stored == State::kScheduled || stored == State::kRetryable || stored == State::kBlocked;
  return waits_for_time && run_time <= now ? State::kAvailable : stored;
}

absl::Status ShowIdentifiers(std::string_view identifiers, v1::Task* out) {
  if (identifiers.empty() || out->input_kept()) return absl::OkStatus();
  if (out->mutable_spec()->MergeFromString(std::string(identifiers))) return absl::OkStatus();
  return absl::DataLossError("its stored identifiers are corrupt");
}

void ShowTerms(const TaskTerms& terms, const records::QueueRecord& queue, v1::Task* out) {
  out->set_max_attempts(static_cast<int32_t>(terms.retry.max_attempts.value_or(queue.retry_policy().max_attempts())));
  SetDuration(terms.run_timeout != 0 ? terms.run_timeout : queue.run_timeout(), out->mutable_run_timeout());
}

// Keeps a task with 1,000 failed attempts below the 4 MiB that gRPC clients accept by default.
void ShortenOldErrors(v1::Task* task) {
  constexpr size_t kFullErrorBytes = 512 << 10;
  constexpr size_t kShortMessageBytes = 256;
  size_t bytes = 0;
  for (int i = task->attempts_size() - 1; i >= 0; --i) {
    if (!task->attempts(i).has_error()) continue;
    v1::TaskError* const error = task->mutable_attempts(i)->mutable_error();
    bytes += error->message().size() + error->detail().size();
    if (bytes <= kFullErrorBytes) continue;
    error->clear_detail();
    error->set_message(CutMiddle(error->message(), kShortMessageBytes));
  }
}

// A snooze has no error, so it is always small enough to be stored in the task's record.
absl::StatusOr<bool> WasSnoozed(const records::TaskRecord& record) {
  if (record.attempts().empty()) return false;
  records::AttemptRecord last;
  RETURN_IF_ERROR(ParseRecord(*record.attempts().rbegin(), &last));
  return last.outcome() == v1::ATTEMPT_OUTCOME_SNOOZED;
}

void ShowReportedProgress(const TaskSnapshot& snapshot, v1::Task* out) {
  if (snapshot.progress_time == 0) return;
  v1::Progress* progress = out->mutable_progress();
  progress->set_percent(snapshot.progress_percent);
  progress->set_text(snapshot.progress_text);
  SetTimestamp(snapshot.progress_time, progress->mutable_update_time());
  if (snapshot.progress_remaining >= 0) SetDuration(snapshot.progress_remaining, progress->mutable_remaining());
}

}  // namespace

void TaskReader::ShowProgress(const records::TaskRecord::Progress& progress, v1::Task* out) const {
  if (progress.time() == 0) return out->clear_progress();
  out->mutable_progress()->set_percent(progress.percent());
  out->mutable_progress()->set_text(progress.text());
  Show(progress.time(), out->mutable_progress()->mutable_update_time());
}

void TaskReader::ShowAttempt(const records::AttemptRecord& record, v1::Attempt* out) const {
  out->set_number(static_cast<int32_t>(record.number()));
  out->set_worker(record.worker());
  if (record.start_time() != 0) Show(record.start_time(), out->mutable_start_time());
  if (record.end_time() != 0) Show(record.end_time(), out->mutable_end_time());
  out->set_outcome(static_cast<v1::AttemptOutcome>(record.outcome()));
  if (record.outcome() != v1::ATTEMPT_OUTCOME_FAILED && record.outcome() != v1::ATTEMPT_OUTCOME_LOST &&
      record.outcome() != v1::ATTEMPT_OUTCOME_STOPPED &&
      (record.outcome() != v1::ATTEMPT_OUTCOME_CANCELLED || record.error_message().empty())) {
    return;
  }
  out->mutable_error()->set_type(record.error_type());
  out->mutable_error()->set_message(record.error_message());
  out->mutable_error()->set_detail(record.error_detail());
}

absl::Status TaskReader::Read(const TaskSnapshot& snapshot, const TaskParts& parts, v1::Task* out) {
  core_block_.block = snapshot.block.lock();
  const absl::Status read = ReadParts(snapshot, parts, out);
  if (read.ok() || absl::IsNotFound(read)) return read;
  return Annotate(read, "task " + snapshot.task.ToString());
}

absl::Status TaskReader::ReadParts(const TaskSnapshot& snapshot, const TaskParts& parts, v1::Task* out) {
  using Place = TaskSnapshot::Place;
  const TaskId task = snapshot.task;
  if (task.partition() != keys_.partition() || snapshot.place == Place::kGone) return NoSuchTask(task);
  out->set_task_id(task.ToString());
  ASSIGN_OR_RETURN(bool found, FillFromRecord(task, parts, out));
  const bool ended = IsFinal(snapshot.state) && snapshot.end_time != 0;
  const bool may_be_finished = !found && snapshot.place != Place::kRunning;
  if (may_be_finished && !snapshot.finishes.empty()) {
    ASSIGN_OR_RETURN(found, FillFromHistory(task, snapshot.finishes, parts, out));
  }
  if (!found && snapshot.place != Place::kFinished) {
    ASSIGN_OR_RETURN(found, FillFromBlock(task, parts, out));
  }
  if (may_be_finished && !found) {
    ASSIGN_OR_RETURN(const std::vector<HistoryAddress> addresses, ReadAddresses(*store_, keys_, task));
    ASSIGN_OR_RETURN(found, FillFromHistory(task, addresses, parts, out));
  }
  if (!found && !ended && snapshot.place != Place::kRunning) return NoSuchTask(task);
  if (!found && snapshot.place == Place::kRunning) {
    // It has been completed since the core answered. It is shown as it was then, with what the history knows of it.
    v1::Task finished;
    ASSIGN_OR_RETURN(const std::vector<HistoryAddress> addresses, ReadAddresses(*store_, keys_, task));
    ASSIGN_OR_RETURN(found,
                     FillFromHistory(task, addresses, {.payload = parts.payload, .preview = parts.preview}, &finished));
    if (found) {
      out->mutable_spec()->Swap(finished.mutable_spec());
      out->set_payload_size(finished.payload_size());
      *out->mutable_create_time() = finished.create_time();
    }
  }
  const bool failed = out->state() == v1::TASK_STATE_DEAD && !out->dead_letter_source().empty();
  if (failed && parts.as_failed != AsFailed::kNo) return absl::OkStatus();
  if (snapshot.place == Place::kRunning) FillRunning(snapshot, parts, out);
  out->set_stuck(snapshot.stuck);
  if (ended) FillEnd(snapshot, parts, out);
  if (out->state() == v1::TASK_STATE_AVAILABLE) out->set_waiting_reason(snapshot.waiting_reason);
  return absl::OkStatus();
}

absl::Status TaskReader::ReadStored(TaskId task, const TaskParts& parts, v1::Task* out) {
  TaskSnapshot snapshot;
  snapshot.task = task;
  return Read(snapshot, parts, out);
}

absl::StatusOr<bool> TaskReader::ReadAsEnqueued(TaskId task, const TaskParts& parts, v1::Task* out) {
  out->set_task_id(task.ToString());
  return FillFromBlock(task, parts, out);
}

absl::StatusOr<bool> TaskReader::FillFromRecord(TaskId task, const TaskParts& parts, v1::Task* out) {
  auto read = GetRecord<records::TaskRecord>(*store_, Family::kTasks, keys_.TaskRecord(task));
  if (absl::IsNotFound(read.status())) return false;
  RETURN_IF_ERROR(read.status());
  RETURN_IF_ERROR(ShowRecord(task, *read, parts, out));
  if (parts.result && read->has_result() && out->state() != v1::TASK_STATE_DEAD) {
    ASSIGN_OR_RETURN(records::ResultRecord result,
                     GetRecord<records::ResultRecord>(*store_, Family::kTasks, keys_.Result(task)));
    *out->mutable_result() = std::move(*result.mutable_result());
    out->set_result_content_type(result.content_type());
  }
  if ((parts.result || parts.files) && read->has_files() && out->state() == v1::TASK_STATE_COMPLETED) {
    ASSIGN_OR_RETURN(const auto outputs,
                     files::ListReferences(*store_, keys_.FileReference(task, files::kOutputKind, "")));
    for (const files::StoredReference& file : outputs) *out->add_files() = files::ToTaskFile(file.record);
  }
  return true;
}

absl::Status TaskReader::ShowRecord(TaskId task, const records::TaskRecord& record, const TaskParts& parts,
                                    v1::Task* out) {
  RETURN_IF_ERROR(CheckQueueExists(task, QueueId(record.queue_id())));
  const State state = StateAt(static_cast<State>(record.state()), record.run_time(), time_.now);
  const bool keeps_spec = state != State::kCompleted && state != State::kCancelled;
  bool has_spec = false;
  out->set_revision(record.revision());
  if (keeps_spec && record.revision() != 0) {
    RETURN_IF_ERROR(FillFromChange(task, record, parts, out));
    has_spec = true;
  } else if (keeps_spec) {
    ASSIGN_OR_RETURN(has_spec, FillFromBlock(task, parts, out));
  } else if (!record.input().empty()) {
    RETURN_IF_ERROR(FillSpec(record.input(), parts, out));
    has_spec = true;
    out->set_priority(static_cast<int32_t>(record.priority()));
    out->set_input_kept(has_spec);
  }
  if (!has_spec) {
    RETURN_IF_ERROR(FillNames(QueueId(record.queue_id()), TypeId(record.type_id()), record.priority(), out));
    RETURN_IF_ERROR(ShowIdentifiers(record.identifiers(), out));
  }
  out->set_state(ToProto(state));
  Show(record.create_time(), out->mutable_create_time());
  Show(record.run_time(), out->mutable_run_time());
  if (record.run_time() >= flows::kIndefinite || record.run_time() == record.parked_until()) out->clear_run_time();
  ShowProgress(record.progress(), out);
  if (state == State::kRetryable) {
    ASSIGN_OR_RETURN(const bool snoozed, WasSnoozed(record));
    out->set_snoozed(snoozed);
  }
  if (record.has_journal() || !record.workflow_summary().empty()) {
    out->set_is_workflow(true);
    RETURN_IF_ERROR(workflows::ShowOverview(*this, task, record, out));
  }
  if (record.has_stop()) {
    v1::WorkflowStop* stop = out->mutable_stop();
    stop->set_reason(static_cast<v1::StopReason>(record.stop().reason()));
    stop->set_step(record.stop().step());
    stop->set_message(record.stop().message());
    Show(record.stop().time(), stop->mutable_time());
  }
  out->set_attempt(static_cast<int32_t>(record.attempt()));
  if (record.has_output()) {
    const absl::StatusOr<uint64_t> entries = output::CountEntries(*store_, keys_, task);
    // A corrupt stream must not hide the task's result.
    if (!absl::IsDataLoss(entries.status())) RETURN_IF_ERROR(entries.status());
    if (!entries.ok()) LogFor("api").error("the output stream is corrupt task={}", task.ToString());
    out->set_output_entries(entries.value_or(0));
  }
  out->set_lost_runs(record.lost_runs());
  out->set_crashes(record.crashes());
  // Lost runs and those before its last redrive do not count.
  if (out->max_attempts() != 0)
    out->set_max_attempts(out->max_attempts() + static_cast<int32_t>(record.attempt_base()));
  out->set_cancel_reason(record.cancel_reason());
  out->set_release(record.release());
  if (IsFinal(state)) {
    Show(record.end_time(), out->mutable_end_time());
    if (record.forget_time() != 0) Show(record.forget_time(), out->mutable_forget_time());
    out->set_dead_reason(static_cast<v1::DeadReason>(record.dead_reason()));
  }
  if (parts.attempts) {
    const auto show = [&](const records::AttemptRecord& attempt) {
      ShowAttempt(attempt, out->add_attempts());
      return true;
    };
    RETURN_IF_ERROR(Annotate(VisitAttempts(*store_, keys_, task, record, show), "task " + task.ToString()));
  }
  if (parts.payload && record.has_checkpoint()) {
    ASSIGN_OR_RETURN(records::CheckpointRecord saved,
                     GetRecord<records::CheckpointRecord>(*store_, Family::kTasks, keys_.Checkpoint(task)));
    *out->mutable_checkpoint() = std::move(*saved.mutable_checkpoint());
  }
  if (record.revision() != 0) RETURN_IF_ERROR(ShowDeadLetter(record, parts, out));
  ShortenOldErrors(out);
  if (record.superseded_by() != 0 && (state == State::kDead || !out->dead_letter_source().empty())) {
    out->set_superseded_by(TaskId(record.superseded_by()).ToString());
  }
  return absl::OkStatus();
}

absl::Status TaskReader::ShowDeadLetter(const records::TaskRecord& record, const TaskParts& parts, v1::Task* out) {
  // Before format 6, only the header tells, which a producer could set, too.
  const bool by_header = !out->dead_letter_source().empty() && record.attempt_base() > 0;
  if (parts.as_failed == AsFailed::kNo || (!by_header && !IsDeadLetter(record, out->spec().queue()))) {
    return absl::OkStatus();
  }
  if (parts.as_failed == AsFailed::kOnceCompleted && out->state() != v1::TASK_STATE_COMPLETED) return absl::OkStatus();
  if (!record.dead_letter_source().empty()) out->set_dead_letter_source(record.dead_letter_source());
  out->set_state(v1::TASK_STATE_DEAD);
  out->clear_result();
  out->clear_result_content_type();
  out->clear_cancel_reason();
  out->clear_snoozed();
  ShowProgress(record.dead_letter().progress(), out);
  auto& attempts = *out->mutable_attempts();
  if (record.has_dead_letter()) {
    const records::TaskRecord::DeadLetter& failure = record.dead_letter();
    ASSIGN_OR_RETURN(const records::QueueRecord* source, Queue(QueueId(failure.queue_id())));
    if (!source->name().empty()) out->set_dead_letter_source(source->name());
    out->set_dead_reason(static_cast<v1::DeadReason>(failure.reason()));
    Show(failure.time(), out->mutable_end_time());
    out->set_attempt(static_cast<int32_t>(failure.attempt()));
    out->set_output_entries(failure.output_entries());
    uint32_t recorded = record.attempt_records() + record.attempts_size();
    for (; recorded > failure.recorded_attempts() && !attempts.empty(); --recorded) attempts.RemoveLast();
  } else {
    out->set_dead_reason(v1::DEAD_REASON_ATTEMPTS_USED_UP);
    if (!out->has_end_time()) Show(record.run_time(), out->mutable_end_time());
    out->set_attempt(static_cast<int32_t>(record.attempt_base()));
    while (!attempts.empty() && attempts.rbegin()->number() > out->attempt()) attempts.RemoveLast();
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> TaskReader::FillFromBlock(TaskId task, const TaskParts& parts, v1::Task* out) {
  const BlockId id(task.block());
  const TaskBlock* const loaded = core_block_.block.get();
  const bool is_loaded = loaded != nullptr && loaded->id() == id && loaded->Knows(task.slot());
  const absl::StatusOr<const BlockOutline*> read = is_loaded ? &core_block_ : Block(id, parts.payload);
  if (absl::IsNotFound(read.status())) return false;
  RETURN_IF_ERROR(read.status());
  const TaskBlock& block = *(*read)->block;
  const uint32_t slot = task.slot();
  if (slot >= block.slot_count()) return false;
  const TaskBlock::Entry& entry = block.lane_of(slot);
  ASSIGN_OR_RETURN(const records::QueueRecord* queue, Queue(entry.queue));
  if (queue->name().empty()) return false;
  if (block.dropped(slot)) {
    RETURN_IF_ERROR(FillNames(entry.queue, entry.type, entry.priority, out));
  } else {
    RETURN_IF_ERROR(FillSpec(block.spec(slot), parts, out));
    const std::vector<uint64_t>& omitted = (*read)->omitted_bytes;
    if (parts.preview && !omitted.empty()) out->set_payload_size(out->payload_size() + omitted[slot]);
  }
  const SlotExtras& extras = block.extras(slot);
  out->set_priority(static_cast<int32_t>(entry.priority));
  ShowTerms(extras, *queue, out);
  const Time run_time = extras.run_time == 0 ? block.create_time() : extras.run_time;
  out->set_state(ToProto(StateAt(State::kScheduled, run_time, time_.now)));
  Show(block.create_time(), out->mutable_create_time());
  Show(run_time, out->mutable_run_time());
  return true;
}

absl::Status TaskReader::FillSpec(std::string_view spec, const TaskParts& parts, v1::Task* out) {
  if (!out->mutable_spec()->ParseFromArray(spec.data(), static_cast<int>(spec.size()))) {
    return absl::DataLossError("its stored TaskSpec is corrupt");
  }
  if (parts.preview) {
    out->set_payload_size(out->spec().payload().size());
  } else if (!parts.payload) {
    out->mutable_spec()->clear_payload();
    if (!parts.result && !parts.files) out->mutable_spec()->clear_files();
    workflows::ClearStepPayloads(out->mutable_spec());
  }
  workflows::ShowType(out->mutable_spec());
  out->set_is_workflow(out->spec().has_workflow());
  return absl::OkStatus();
}

absl::Status TaskReader::FillFromChange(TaskId task, const records::TaskRecord& record, const TaskParts& parts,
                                        v1::Task* out) {
  auto changed = GetRecord<records::SpecRecord>(*store_, Family::kTasks, keys_.Spec(task));
  if (absl::IsNotFound(changed.status())) return absl::DataLossError("its updated spec is missing");
  RETURN_IF_ERROR(changed.status());
  if (parts.payload) RETURN_IF_ERROR(AttachLargeSpec(*store_, keys_, task, &*changed));
  RETURN_IF_ERROR(FillSpec(changed->spec(), parts, out));
  if (parts.preview) out->set_payload_size(out->payload_size() + changed->omitted_payload_bytes());
  const auto source = out->spec().headers().find(kDeadLetterSourceHeader);
  if (record.handed_out() && source != out->spec().headers().end() && source->second != out->spec().queue())
    out->set_dead_letter_source(source->second);
  ASSIGN_OR_RETURN(const records::QueueRecord* queue, Queue(QueueId(record.queue_id())));
  out->set_priority(static_cast<int32_t>(record.priority()));
  ShowTerms(ChangedTask(*std::move(changed)).extras, *queue, out);
  return absl::OkStatus();
}

absl::StatusOr<bool> TaskReader::FillFromHistory(TaskId task, const std::vector<HistoryAddress>& addresses,
                                                 const TaskParts& parts, v1::Task* out) {
  return FindFinished(*store_, keys_, addresses, task, [&](const FinishedTask& finished, uint32_t bucket) {
    return ReadFinished(finished, bucket, parts, out);
  });
}

absl::Status TaskReader::ReadFinished(const FinishedTask& finished, uint32_t bucket, const TaskParts& parts,
                                      v1::Task* out) {
  RETURN_IF_ERROR(CheckQueueExists(finished.task, finished.queue));
  out->set_task_id(finished.task.ToString());
  if (parts.result) {
    ASSIGN_OR_RETURN(*out->mutable_result(), ReadResult(*store_, keys_, finished, bucket));
    out->set_result_content_type(std::string(finished.content_type));
  }
  if (!finished.record.empty()) {
    records::TaskRecord record;
    if (!record.ParseFromArray(finished.record.data(), static_cast<int>(finished.record.size()))) {
      return absl::DataLossError("its history record is corrupt");
    }
    RETURN_IF_ERROR(ShowRecord(finished.task, record, parts, out));
    if (parts.preview) out->set_payload_size(out->payload_size() + finished.detached_payload_bytes);
    if (parts.payload && finished.detached_payload_bytes != 0) {
      ASSIGN_OR_RETURN(const std::string rest, ReadDetached(*store_, keys_.DetachedPayload(bucket, finished.task)));
      *out->mutable_spec()->mutable_payload() += rest;
    }
    return ShowIdentifiers(finished.identifiers, out);
  }
  RETURN_IF_ERROR(FillNames(finished.queue, finished.type, finished.priority, out));
  RETURN_IF_ERROR(ShowIdentifiers(finished.identifiers, out));
  out->set_state(v1::TASK_STATE_COMPLETED);
  Show(finished.create_time, out->mutable_create_time());
  Show(finished.end_time, out->mutable_end_time());
  Show(EndOfBucket(bucket), out->mutable_forget_time());
  out->set_attempt(1);
  if (parts.attempts) {
    v1::Attempt* attempt = out->add_attempts();
    attempt->set_number(1);
    attempt->set_worker(std::string(finished.worker));
    Show(finished.start_time, attempt->mutable_start_time());
    Show(finished.end_time, attempt->mutable_end_time());
    attempt->set_outcome(v1::ATTEMPT_OUTCOME_COMPLETED);
  }
  return absl::OkStatus();
}

void TaskReader::FillRunning(const TaskSnapshot& snapshot, const TaskParts& parts, v1::Task* out) {
  out->set_state(v1::TASK_STATE_RUNNING);
  out->set_attempt(static_cast<int32_t>(snapshot.attempt));
  out->set_worker(snapshot.worker);
  out->set_cancel_requested(snapshot.cancel_requested);
  out->set_stuck(snapshot.stuck);
  out->set_waiting_reason(snapshot.waiting_reason);
  out->clear_snoozed();
  if (!out->is_workflow()) out->clear_progress();  // that of an earlier attempt
  ShowReportedProgress(snapshot, out);
  if (parts.attempts && snapshot.start_time != 0) {
    v1::Attempt* attempt = out->add_attempts();
    attempt->set_number(static_cast<int32_t>(snapshot.attempt));
    attempt->set_worker(snapshot.worker);
    SetTimestamp(snapshot.start_time, attempt->mutable_start_time());
  }
}

void TaskReader::FillEnd(const TaskSnapshot& snapshot, const TaskParts& parts, v1::Task* out) {
  const bool keeps_spec = snapshot.state == State::kDead;
  if (!keeps_spec && !out->input_kept() && out->has_spec()) {
    v1::TaskSpec left;
    left.set_queue(out->spec().queue());
    left.set_type(out->spec().type());
    if (out->spec().has_priority()) left.set_priority(out->spec().priority());
    if (out->spec().has_unique_key()) *left.mutable_unique_key() = out->spec().unique_key();
    if (out->spec().has_parent()) *left.mutable_parent() = out->spec().parent();
    *left.mutable_tags() = out->spec().tags();
    left.set_key(out->spec().key());
    left.set_group(out->spec().group());
    *out->mutable_spec() = std::move(left);
  }
  if (!keeps_spec) {
    out->clear_max_attempts();
    out->clear_run_timeout();
    out->clear_release();
    out->clear_checkpoint();
  }
  out->clear_stop();
  out->clear_snoozed();
  ShowReportedProgress(snapshot, out);
  out->set_state(ToProto(snapshot.state));
  out->set_attempt(static_cast<int32_t>(snapshot.attempt));
  SetTimestamp(snapshot.end_time, out->mutable_end_time());
  if (parts.result && snapshot.state == State::kCompleted) {
    out->set_result(snapshot.result());
    out->set_result_content_type(snapshot.result_content_type);
  }
}

absl::StatusOr<bool> TaskReader::IsGraph(TypeId type) {
  ASSIGN_OR_RETURN(const records::TypeRecord* record, Type(type));
  return LabelText(record->labels()) == flows::kGraphLabel;
}

absl::StatusOr<bool> TaskReader::HasName(TypeId type, std::string_view name) {
  ASSIGN_OR_RETURN(const records::TypeRecord* record, Type(type));
  return record->name() == name;
}

absl::Status TaskReader::FillNames(QueueId queue, TypeId type, uint32_t priority, v1::Task* out) {
  ASSIGN_OR_RETURN(const records::QueueRecord* record, Queue(queue));
  out->mutable_spec()->set_queue(record->name());
  ASSIGN_OR_RETURN(const records::TypeRecord* type_record, Type(type));
  out->mutable_spec()->set_type(type_record->name());
  out->set_is_workflow(LabelText(type_record->labels()) == flows::kGraphLabel);
  out->mutable_spec()->set_priority(static_cast<int32_t>(priority));
  out->set_priority(static_cast<int32_t>(priority));
  return absl::OkStatus();
}

absl::StatusOr<bool> TaskReader::IsChanged(TaskId task) const {
  const auto record = GetRecord<records::TaskRecord>(*store_, Family::kTasks, keys_.TaskRecord(task));
  if (absl::IsNotFound(record.status())) return false;
  RETURN_IF_ERROR(Annotate(record.status(), "task " + task.ToString()));
  return record->revision() != 0;
}

absl::StatusOr<std::optional<records::AttemptRecord>> TaskReader::LastAttempt(TaskId task) const {
  auto record = GetRecord<records::TaskRecord>(*store_, Family::kTasks, keys_.TaskRecord(task));
  if (absl::IsNotFound(record.status())) return std::nullopt;
  RETURN_IF_ERROR(Annotate(record.status(), "task " + task.ToString()));
  if (record->attempts_size() > 0) {
    records::AttemptRecord last;
    RETURN_IF_ERROR(Annotate(ParseRecord(*record->attempts().rbegin(), &last), "task " + task.ToString()));
    return last;
  }
  if (record->attempt_records() == 0) return std::nullopt;
  auto last =
      GetRecord<records::AttemptRecord>(*store_, Family::kTasks, keys_.Attempt(task, record->attempt_records() - 1));
  if (absl::IsNotFound(last.status())) return std::nullopt;
  RETURN_IF_ERROR(Annotate(last.status(), "task " + task.ToString()));
  return *std::move(last);
}

absl::StatusOr<Time> TaskReader::LastStopTime(TaskId task) const {
  const auto record = GetRecord<records::TaskRecord>(*store_, Family::kTasks, keys_.TaskRecord(task));
  if (absl::IsNotFound(record.status())) return Time{0};
  RETURN_IF_ERROR(Annotate(record.status(), "task " + task.ToString()));
  return Time{record->stop().last_time()};
}

absl::Status TaskReader::ReadLastError(TaskId task, v1::Task* out) const {
  constexpr size_t kMessageBytes = 1 << 10;
  if (out->state() == v1::TASK_STATE_COMPLETED) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::optional<records::AttemptRecord> last, LastAttempt(task));
  if (last && (last->outcome() == v1::ATTEMPT_OUTCOME_FAILED || last->outcome() == v1::ATTEMPT_OUTCOME_LOST)) {
    out->mutable_last_error()->set_type(last->error_type());
    out->mutable_last_error()->set_message(std::string(CutEnd(last->error_message(), kMessageBytes)));
  }
  return absl::OkStatus();
}

absl::Status TaskReader::ReadLog(TaskId task, uint64_t after_position, v1::ListTaskLogLinesResponse* out) {
  uint64_t position = 0;
  absl::Status broken;
  RETURN_IF_ERROR(store_->Scan(Family::kTasks, keys_.Log(task, 0), keys_.Log(task, UINT32_MAX),
                               [&](std::string_view key, std::string_view value) {
                                 auto record = OpenRecord<records::LogRecord>(key, value);
                                 broken = record.status();
                                 if (!record.ok()) return false;
                                 for (auto& line : *record->mutable_lines()) {
                                   if (++position <= after_position) continue;
                                   v1::LogLine* to = out->add_lines();
                                   SetTimestamp(line.time(), to->mutable_time());
                                   to->set_attempt(static_cast<int32_t>(record->attempt()));
                                   to->set_text(std::move(*line.mutable_text()));
                                 }
                                 return true;
                               }));
  RETURN_IF_ERROR(Annotate(broken, "task " + task.ToString()));
  out->set_last_position(std::max(position, after_position));
  auto record = GetRecord<records::TaskRecord>(*store_, Family::kTasks, keys_.TaskRecord(task));
  if (record.ok()) out->set_truncated(record->log_truncated());
  return absl::IsNotFound(record.status()) ? absl::OkStatus() : record.status();
}

absl::StatusOr<const BlockOutline*> TaskReader::Block(BlockId block, bool with_payloads) {
  const bool is_known = last_block_.block != nullptr && last_block_.block->id() == block;
  if (is_known && (!with_payloads || last_block_.omitted_bytes.empty())) return &last_block_;
  if (const auto kept = kept_blocks_.find(block); kept != kept_blocks_.end()) {
    UseBlock(kept->second);
    return &last_block_;
  }
  std::string key = keys_.Outline(block);
  auto value = with_payloads ? absl::NotFoundError("") : store_->Get(Family::kIndex, key);
  if (value.ok()) {
    ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, *value));
    ASSIGN_OR_RETURN(last_block_, BlockOutline::Parse(body));
    return &last_block_;
  }
  if (absl::IsNotFound(value.status())) value = store_->Get(Family::kBlocks, key = keys_.Block(block));
  if (absl::IsNotFound(value.status())) value = store_->Get(Family::kTasks, key = keys_.CompactedBlock(block));
  RETURN_IF_ERROR(value.status());
  RETURN_IF_ERROR(OpenValue(key, *value).status());
  value->erase(0, kEnvelopeBytes);
  ASSIGN_OR_RETURN(std::shared_ptr<const TaskBlock> whole, TaskBlock::Parse(*std::move(value)));
  if (whole->slot_count() > 1 && whole->memory_bytes() <= room_for_blocks_) {
    room_for_blocks_ -= whole->memory_bytes();
    kept_blocks_[block] = whole;
  }
  UseBlock(std::move(whole));
  return &last_block_;
}

absl::StatusOr<const records::QueueRecord*> TaskReader::Queue(QueueId queue) {
  std::unique_ptr<records::QueueRecord>& kept = queues_[queue];
  if (kept == nullptr) {
    auto record = GetRecord<records::QueueRecord>(*store_, Family::kMeta, keys_.Queue(queue));
    // A deleted queue has no name. Its tasks are hidden until they have been removed.
    if (!record.ok() && !absl::IsNotFound(record.status())) return record.status();
    kept = std::make_unique<records::QueueRecord>();
    if (record.ok()) *kept = *std::move(record);
  }
  return kept.get();
}

absl::Status TaskReader::CheckQueueExists(TaskId task, QueueId queue) {
  ASSIGN_OR_RETURN(const records::QueueRecord* record, Queue(queue));
  return record->name().empty() ? NoSuchTask(task) : absl::OkStatus();
}

absl::StatusOr<const records::TypeRecord*> TaskReader::Type(TypeId type) {
  records::TypeRecord& record = types_[type];
  if (record.name().empty()) {
    ASSIGN_OR_RETURN(record, GetRecord<records::TypeRecord>(*store_, Family::kMeta, keys_.Type(RegisteredType(type))));
  }
  return &record;
}

}  // namespace penstock::broker

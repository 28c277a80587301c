// What ends an attempt, and what a running task leaves behind on the way.

#include <algorithm>

#include "broker/core/dead_letter/sqs_rules.h"
#include "broker/core/files/task_files.h"
#include "broker/core/lookup/key_index.h"
#include "broker/core/output/streams.h"
#include "broker/core/quarantine/suspicion.h"
#include "broker/core/releases/counts.h"
#include "broker/core/result_cache/entries.h"
#include "broker/core/state/lane_head.h"
#include "broker/core/tasks/backoff.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/usage/limits.h"
#include "broker/storage/identifiers.h"
#include "broker/storage/payload_preview.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

// Bytes of a part beside its one spec.
constexpr size_t kUsualPartHead = 64;
// Tasks that come back for the first time and wait no longer than this run again together with their neighbours, so
// one read of their block serves all of them. That costs less than a copy of each slot.
constexpr Span kQuickRetry = 2 * kSecond;

void SetIdentifiers(std::string_view spec, records::TaskRecord* record) {
  record->clear_identifiers();
  if (MayHaveIdentifiers(spec)) AppendIdentifiers(spec, record->mutable_identifiers());
}

// The entries of a task in the history last as long as its bucket. Bucket 0: the task is not retained.
void RetireIndexEntries(CoreContext& context, const Lease& lease, const records::TaskRecord* record, uint32_t bucket) {
  const lookup::Entries entries = lookup::EntriesOf(context.keys, lease.task, lease.queue, lease.identifiers, record);
  bucket == 0 ? lookup::RemoveEntries(context, entries) : lookup::ExpireEntries(context, entries, bucket);
}

inline Span RetentionOfResult(CoreContext& context, const Lease& lease, const QueueState& queue) {
  const Span requested = lease.result_retention >= 0 ? lease.result_retention : queue.settings.result_retention;
  // Entries::Fill has capped the retention of a cached task, and added time to read its result.
  return lease.cached ? requested : usage::CapRetention(context, queue, requested);
}

}  // namespace

void Lifecycle::Complete(Lease* lease, std::string_view worker, std::string_view result,
                         std::string_view content_type) {
  QueueState* queue = context_.state.FindQueue(lease->queue);
  context_.Promise(*queue);
  LoadDetails(lease);
  const bool may_return_input = lease->has_files && !files::FindFileIds(result).empty();
  const bool has_progress = !progress_.empty() && progress_.contains(lease->task);
  if (!lease->exceptional && !may_return_input && !has_progress &&
      !lease->keep_input.value_or(queue->settings.keep_input)) {
    if (lease->has_unique_key) ReleaseUniqueKeyOf(lease);
    if (lease->cached) result_cache::Entries(context_, *this).Fill(lease, result, content_type);
    return EndInHistory(lease, queue, worker, result, content_type, nullptr);
  }
  RecordPool::Record record = TakeRecord(*lease);
  EndAttempt(*lease, {.kind = AttemptEnd::kCompleted, .worker = worker, .reported = true}, record.get());
  StoreCompletion(lease, worker, result, content_type, std::move(*record));
  record_pool_.Return(std::move(record));
}

void Lifecycle::StoreCompletion(Lease* lease, std::string_view worker, std::string_view result,
                                std::string_view content_type, records::TaskRecord&& record) {
  if (record.has_journal() && DeferEnd(lease, {.result = result, .content_type = content_type}, &record)) return;
  if (lease->cached) result_cache::Entries(context_, *this).Fill(lease, result, content_type);
  if (lease->has_unique_key) ReleaseUniqueKeyOf(lease);
  const TaskId task = lease->task;
  QueueState* queue = context_.state.FindQueue(lease->queue);
  if (record.has_files() && !files_->attachments().Publish(task)) record.clear_files();
  if (files_->PublishReturned(task, result)) record.mutable_files();
  if (lease->has_files && lease->keep_input.value_or(queue->settings.keep_input)) record.mutable_files();
  if (FitsHistory(record)) {
    if (!record.release().empty()) releases::Count(context_, record, releases::Change::kRemove);
    record.clear_release();
    KeepInput(*lease, queue, &record);
    DropCheckpoint(task, &record);
    if (lease->exceptional) context_.commit.Delete(Family::kTasks, context_.keys.TaskRecord(task));
    return EndInHistory(lease, queue, worker, result, content_type, &record);
  }
  lease->result_retention = RetentionOfResult(context_, *lease, *queue);
  record.set_result_content_type(std::string(content_type));
  record.set_has_result(true);
  records::ResultRecord stored;
  stored.set_result(std::string(result));
  stored.set_content_type(std::string(content_type));
  context_.Put(Family::kTasks, context_.keys.Result(task), stored);
  EndWithRecord(lease, std::move(record), State::kCompleted, DeadReason::kNone, result, content_type);
}

void Lifecycle::KeepInput(const StoredTask& task, QueueState* queue, records::TaskRecord* record) {
  if (task.block == nullptr) return;
  SetIdentifiers(task.spec(), record);
  if (!task.extras().keep_input.value_or(queue->settings.keep_input)) return;
  record->set_input(std::string(task.spec()));
  if (task.extras().has_files) record->mutable_files();
  if (!std::exchange(queue->kept_input, true)) PutQueueRecord(context_, *queue);
}

void Lifecycle::KeepInput(const Lease& lease, QueueState* queue, records::TaskRecord* record) {
  SetIdentifiers(lease.identifiers, record);
  if (!lease.keep_input.value_or(queue->settings.keep_input)) return;
  const auto stored = LoadRunning(lease, *record);
  if (!stored.ok()) return context_.Unreadable(stored.status(), "the input of task " + lease.task.ToString());
  KeepInput(*stored, queue, record);
}

HistoryAddress Lifecycle::AddToHistory(uint32_t bucket, FinishedTask& entry, records::TaskRecord* record) {
  const std::unique_ptr<std::string> identifiers(record->identifiers().empty() ? nullptr
                                                                               : record->release_identifiers());
  entry.identifiers = identifiers != nullptr ? *identifiers : std::string_view();
  record->clear_slot();
  record->set_state(static_cast<uint32_t>(State::kCompleted));
  record->set_end_time(context_.now.wall);
  record->set_forget_time(EndOfBucket(bucket));
  std::string input;
  std::string_view payload_rest;
  if (record->input().size() > context_.options.history_value_bytes) {
    input.swap(*record->mutable_input());
    SpecPreview preview = CutPayload(input);
    record->set_input(std::move(preview.spec));
    payload_rest = preview.rest;
  }
  entry.record = Serialize(*record);
  const HistoryAddress address = context_.history.Add(bucket, entry, payload_rest);
  if (!input.empty()) record->set_input(std::move(input));
  return address;
}

void Lifecycle::EndInHistory(Lease* lease, QueueState* queue, std::string_view worker, std::string_view result,
                             std::string_view content_type, records::TaskRecord* record) {
  const Span retention = RetentionOfResult(context_, *lease, *queue);
  const uint32_t bucket = retention > 0 ? BucketOf(context_.now.wall + retention) : 0;
  if (!lease->identifiers.empty()) RetireIndexEntries(context_, *lease, record, bucket);
  HistoryAddress address;
  if (bucket != 0) {
    FinishedTask entry = {
        lease->task,        lease->queue,      lease->type,       lease->priority, lease->token, worker,
        lease->create_time, lease->start_time, context_.now.wall, content_type,    result,       {},
        lease->identifiers};
    address = record == nullptr ? context_.history.Add(bucket, entry, {}) : AddToHistory(bucket, entry, record);
  }
  Finish(lease->task, queue,
         {.state = State::kCompleted,
          .type = lease->type,
          .lane = lease->lane(),
          .attempt = lease->attempt,
          .lease = lease,
          .result = result,
          .content_type = content_type,
          .history = bucket != 0 ? &address : nullptr,
          .record = record});
}

void Lifecycle::Fail(Lease* lease, std::string_view worker, const ErrorText& error, std::optional<Span> retry_after,
                     DeadReason rejected, breaker::RetryTerms terms) {
  RecordPool::Record record = TakeRecord(*lease);
  EndAttempt(*lease, {.kind = AttemptEnd::kFailed, .worker = worker, .error = error, .reported = true}, record.get());
  FailWithRecord(lease, retry_after, rejected, terms, std::move(*record));
  record_pool_.Return(std::move(record));
}

void Lifecycle::FailWithRecord(Lease* lease, std::optional<Span> retry_after, DeadReason rejected,
                               breaker::RetryTerms terms, records::TaskRecord&& record) {
  if (lease->cancel_requested) return EndWithRecord(lease, std::move(record), State::kCancelled, DeadReason::kNone);
  if (rejected != DeadReason::kNone) {
    dead_hooks_.NoteFinalFailure(*lease);
    return Reject(lease, std::move(record), rejected);
  }
  const RetryDecision retry = DecideRetry(*lease, terms.refund, &record);
  if (retry.exhausted) {
    if (!lease->expects_retry) dead_hooks_.NoteFinalFailure(*lease);
    return Exhaust(lease, retry.task(), std::move(record));
  }
  const Span wait = retry_after ? *retry_after : BackoffAfter(retry.policy, lease->task, retry.failures);
  Return(lease, retry.task(), std::move(record), std::max(context_.now.wall + wait, terms.not_before),
         TimerKind::kRetryable);
}

void Lifecycle::TimeOut(Lease* lease, std::string_view worker, const ErrorText& error, breaker::RetryTerms terms) {
  records::TaskRecord record = std::move(*TakeRecord(*lease));
  EndAttempt(*lease, {AttemptEnd::kFailed, worker, error}, &record);
  if (lease->cancel_requested) return EndWithRecord(lease, std::move(record), State::kCancelled, DeadReason::kNone);
  const RetryDecision retry = DecideRetry(*lease, terms.refund, &record);
  if (retry.exhausted) return Exhaust(lease, retry.task(), std::move(record));
  const Time due = context_.now.wall + BackoffAfter(retry.policy, lease->task, retry.failures);
  Return(lease, retry.task(), std::move(record), std::max(due, terms.not_before), TimerKind::kRetryable);
}

void Lifecycle::Snooze(Lease* lease, std::string_view worker, Span delay) {
  if (lease->cancel_requested) return FinishCancelled(lease, worker, true);
  records::TaskRecord record = RecordOf(*lease);
  EndAttempt(*lease, {.kind = AttemptEnd::kSnoozed, .worker = worker, .reported = true}, &record);
  const auto stored = LoadRunning(*lease, record);
  Return(lease, stored.ok() ? &*stored : nullptr, std::move(record), context_.now.wall + delay, TimerKind::kRetryable);
}

void Lifecycle::Release(Lease* lease, std::string_view worker, bool reported) {
  if (lease->cancel_requested) return FinishCancelled(lease, worker, reported);
  ReturnInPlace(lease, {.kind = AttemptEnd::kReleased, .worker = worker, .reported = reported}, RecordOf(*lease));
}

void Lifecycle::Interrupt(Lease* lease, std::string_view worker, bool reported) {
  if (!lease->started || lease->cancel_requested) return Release(lease, worker, reported);
  records::TaskRecord record = RecordOf(*lease);
  auto stored = LoadRunning(*lease, record);
  if (PolicyOf(*lease, stored.ok() ? &*stored : nullptr).max_attempts != 1) return Release(lease, worker, reported);
  const ErrorText error{"interrupted", "the worker stopped the handler before it ended, and max_attempts is 1", ""};
  EndAttempt(*lease, {AttemptEnd::kLostWithoutRetry, worker, error, reported}, &record);
  stored = LoadRunning(*lease, record);  // with the attempt, and without a callback
  Exhaust(lease, stored.ok() ? &*stored : nullptr, std::move(record));
}

void Lifecycle::ReturnInPlace(Lease* lease, const AttemptEnd& end, records::TaskRecord&& record) {
  EndAttempt(*lease, end, &record);
  Time since = record.run_time();
  const auto stored = LoadRunning(*lease, record);
  // It waits again where it stood: a scheduled task since it was due.
  // (A record that was made while it ran says only when it was enqueued.)
  if (stored.ok() && stored->block != nullptr && since == lease->create_time && record.revision() == 0) {
    since = std::max(since, stored->extras().run_time);
  }
  Return(lease, stored.ok() ? &*stored : nullptr, std::move(record), since, TimerKind::kReturned);
}

void Lifecycle::Lose(Lease* lease, std::string_view worker, bool suspicious) {
  if (!lease->started && lease->cancel_requested) return FinishCancelled(lease, worker, false);
  QueueState* queue = context_.state.FindQueue(lease->queue);
  records::TaskRecord record = RecordOf(*lease);
  // Unstarted deliveries count too: a task can crash its worker before the start is reported.
  const bool poison = suspicious && quarantine::CountLoss(queue->settings.max_crashes, &record);
  if (!lease->started && !poison) return ReturnInPlace(lease, {AttemptEnd::kRecalled}, std::move(record));
  auto stored = LoadRunning(*lease, record);
  const bool exhausted =
      !lease->cancel_requested && !poison && PolicyOf(*lease, stored.ok() ? &*stored : nullptr).max_attempts == 1;
  const ErrorText error{"worker lost",
                        poison ? "the task repeatedly crashed its worker, most recently while running alone"
                               : "the worker disconnected or its lease expired before the attempt ended",
                        ""};
  EndAttempt(*lease, {exhausted ? AttemptEnd::kLostWithoutRetry : AttemptEnd::kLost, worker, error}, &record);
  if (lease->cancel_requested) {
    EndWithRecord(lease, std::move(record), State::kCancelled, DeadReason::kNone);
  } else if (poison) {
    ++queue->times.quarantined;
    Reject(lease, std::move(record), DeadReason::kQuarantined);
  } else if (exhausted) {
    stored = LoadRunning(*lease, record);  // with the attempt, and without a callback
    Exhaust(lease, stored.ok() ? &*stored : nullptr, std::move(record));
  } else {
    record.set_attempt_base(record.attempt_base() + 1);
    Return(lease, stored.ok() ? &*stored : nullptr, std::move(record), context_.now.wall, TimerKind::kReturned);
  }
}

void Lifecycle::FinishCancelled(Lease* lease, std::string_view worker, bool reported) {
  records::TaskRecord record = RecordOf(*lease);
  const std::string reason = record.cancel_reason().empty() ? "cancellation was requested" : record.cancel_reason();
  EndAttempt(*lease, {AttemptEnd::kCancelled, worker, {"cancelled", reason, ""}, reported}, &record);
  EndWithRecord(lease, std::move(record), State::kCancelled, DeadReason::kNone);
}

void Lifecycle::MakeExceptional(Lease* lease, records::TaskRecord* record) {
  context_.state.DropRecord(lease->task);  // it is about to be written
  if (lease->exceptional) return;
  // From now on the task has a record; while it runs, the lease holds over its state.
  record->set_state(static_cast<uint32_t>(State::kAvailable));
  record->set_attempt(lease->attempt - 1u);
  context_.state.MakeExceptional(lease);
}

void Lifecycle::RequestCancel(Lease* lease, std::string_view reason) {
  context_.state.RequestCancel(lease);
  if (lease->exceptional) workflows_->LeaseChanged(lease->task);
  if (reason.empty()) return;
  records::TaskRecord record = RecordOf(*lease);
  MakeExceptional(lease, &record);
  record.set_cancel_reason(std::string(reason));
  PutRecord(lease->task, record);
}

void Lifecycle::AddLog(Lease* lease, const LogReport& report) {
  records::TaskRecord record = RecordOf(*lease);
  MakeExceptional(lease, &record);
  AppendLog(lease->task, lease->attempt, report.lines, &record);
}

void Lifecycle::AppendLog(TaskId task, uint32_t attempt, const std::vector<LogText>& lines,
                          records::TaskRecord* record) {
  records::LogRecord log;
  log.set_attempt(attempt);
  for (const LogText& line : lines) {
    const uint64_t cost = line.text.size() + 16;
    if (record->log_bytes() + cost > context_.options.max_log_bytes_per_task) {
      record->set_log_truncated(true);
      break;
    }
    record->set_log_bytes(record->log_bytes() + cost);
    auto* stored = log.add_lines();
    stored->set_time(line.time != 0 ? line.time : context_.WallNow());
    stored->set_text(std::string(line.text));
  }
  if (log.lines_size() > 0) {
    context_.Put(Family::kTasks, context_.keys.Log(task, record->log_records()), log);
    record->set_log_records(record->log_records() + 1);
  }
  PutRecord(task, *record);
}

void Lifecycle::NoteOutput(Lease* lease) {
  records::TaskRecord record = RecordOf(*lease);
  MakeExceptional(lease, &record);
  record.set_has_output(true);
  PutRecord(lease->task, record);
}

void Lifecycle::NoteFiles(Lease* lease, const records::TaskRecord::Files& state) {
  records::TaskRecord record = RecordOf(*lease);
  MakeExceptional(lease, &record);
  *record.mutable_files() = state;
  PutRecord(lease->task, record);
}

void Lifecycle::SaveCheckpoint(Lease* lease, std::string_view checkpoint, std::string_view follow_ups,
                               bool from_stream) {
  context_.Promise(*context_.state.FindQueue(lease->queue));
  records::TaskRecord record = RecordOf(*lease);
  if (record.has_output() && !from_stream && !streams_->AcceptCheckpoint(lease)) return;
  const uint32_t kept_files = checkpoint.empty() ? 0 : record.files().last_number();
  const bool known = lease->exceptional && record.has_checkpoint() && record.files().checkpoint_number() == kept_files;
  MakeExceptional(lease, &record);
  if (record.has_files()) record.mutable_files()->set_checkpoint_number(kept_files);
  record.set_has_checkpoint(true);
  PutCheckpoint(lease->task, checkpoint, follow_ups);
  if (!known) PutRecord(lease->task, record);
}

void Lifecycle::PutCheckpoint(TaskId task, std::string_view checkpoint, std::string_view follow_ups) {
  records::CheckpointRecord saved;
  saved.set_checkpoint(std::string(checkpoint));
  // After an empty checkpoint, the handler starts from the beginning and adds its follow-up tasks again.
  if (!checkpoint.empty()) saved.set_follow_ups(std::string(follow_ups));
  context_.Put(Family::kTasks, context_.keys.Checkpoint(task), saved);
}

std::shared_ptr<const TaskCheckpoint> Lifecycle::LoadCheckpoint(TaskId task, const records::TaskRecord& record) {
  if (!record.has_checkpoint()) return nullptr;
  auto saved = GetRecord<records::CheckpointRecord>(context_.commit, Family::kTasks, context_.keys.Checkpoint(task));
  if (saved.ok()) {
    return std::make_shared<const TaskCheckpoint>(
        TaskCheckpoint{std::move(*saved->mutable_checkpoint()), std::move(*saved->mutable_follow_ups())});
  }
  context_.Unreadable(saved.status(),
                      fmt::format("the checkpoint of task {}, which restarts from the beginning", task.ToString()));
  return nullptr;
}

void Lifecycle::DropCheckpoint(TaskId task, records::TaskRecord* record) {
  if (!record->has_checkpoint()) return;
  context_.commit.Delete(Family::kTasks, context_.keys.Checkpoint(task));
  record->clear_has_checkpoint();
}

void Lifecycle::NoteDeadline(TaskId task, Time deadline) {
  if (deadline == kNever) return;
  context_.commit.Put(Family::kIndex, context_.keys.Expiry(deadline, BlockId(task.block())), "");
  context_.expiry_added = std::min(context_.expiry_added, deadline);
}

void Lifecycle::BeginLife(const StoredTask& task, records::TaskRecord* record) {
  if (task.block == nullptr || task.extras().life_timeout == 0) return;
  record->set_life_end(context_.now.wall + task.extras().life_timeout);
  NoteDeadline(task.id, record->life_end());
}

void Lifecycle::Return(Lease* lease, const StoredTask* stored, records::TaskRecord&& record, Time due, TimerKind kind) {
  const TaskId task = lease->task;
  const uint32_t attempt = record.attempt();
  const bool blocked = kind == TimerKind::kBlocked;
  const State state = blocked ? State::kBlocked : kind == TimerKind::kRetryable ? State::kRetryable : State::kAvailable;
  if (stored != nullptr && stored->block != nullptr && !record.ending()) {
    if (!stored->extras().unique_key.empty() && CancelIfReplaced(lease, *stored, &record, state == State::kRetryable)) {
      return;
    }
    const Time create_time = stored->block->create_time();
    const QueueState* queue = context_.state.FindQueue(lease->queue);
    // A blocked task may wake before it is due, so the janitor decides.
    if (!blocked && std::max(due, context_.now.wall) >= LifeEnd(stored->extras(), create_time, &record, queue)) {
      return EndWithRecord(lease, std::move(record), State::kDead, DeadReason::kTimedOut);
    }
    NoteDeadline(task, DeadlineOf(stored->extras(), create_time, &record, queue).time);
  }
  // A lane of a FIFO key is not made anew here: its hold keeps it, and purging it, too, while its task runs.
  Lane* lane = LaneFor(LaneOf(record), lease->fifo ? 0 : lease->lane_name);
  MoveHold(lane, task, due);
  context_.schedule_runs.Waits(task, state);
  context_.state.Count(lane->queue, Counter::kRunning, -1);
  record.set_state(static_cast<uint32_t>(state));
  record.set_lane_id(lane->id.value());
  record.set_run_time(due);
  const bool with_neighbours = !record.handed_out() && due - context_.now.wall <= kQuickRetry;
  record.set_handed_out(true);
  if (stored != nullptr && stored->block != nullptr && record.slot().empty() && record.revision() == 0 &&
      stored->spec().size() < kSlotInRecord && !with_neighbours) {
    const auto slot = static_cast<uint16_t>(task.slot());
    record.mutable_slot()->reserve(stored->spec().size() + kUsualPartHead);
    stored->block->AppendPart(stored->block->entry_of(slot), {&slot, 1}, record.mutable_slot());
  }
  if (watchers_.Watched(task)) {
    PutRecord(task, record);  // those who watch read it from the store
  } else {
    context_.PutUntil(due, Family::kTasks, context_.keys.TaskRecord(task), Serialize(record),
                      /*is_new=*/!lease->exceptional);
  }
  timers_.Add(lane, due, task, 1, kind);
  if (!blocked && lane->queue->counts_bytes_of(task)) {
    if (auto returned = Load(task); returned.ok()) CountStored(lane->queue, *returned);
  }
  if (lease->is_settled_at_end()) context_.settle(*lease);
  context_.state.End(task, {true, false, 0}, nullptr, context_.sequence);
  NotifyWatchers(task, blocked && due <= context_.now.wall ? State::kAvailable : state, attempt);
}

void Lifecycle::PutFinalRecord(TaskId task, QueueState* queue, State state, DeadReason reason, Span own_retention,
                               records::TaskRecord* record) {
  const QueueSettings& settings = queue->settings;
  Span retention = own_retention >= 0 ? own_retention : settings.result_retention;
  // A completed dead letter blocks its FIFO key for as long as a dead task would.
  if (state == State::kCompleted && !record->blocked_queue_ids().empty()) retention = settings.dead_retention;
  if (state == State::kDead) {
    const Span needed = dead_hooks_.AddDeath(task, *queue, TypeId(record->type_id()), reason);
    retention = std::max(settings.dead_retention, needed);
  } else {
    dead_hooks_.Forget(task);
  }
  if (state == State::kCancelled)
    retention = usage::CapRetention(context_, *queue, settings.cancelled_retention.value_or(retention));
  // What a redrive would go on from stays with a dead task.
  if (state != State::kDead) DropCheckpoint(task, record);
  releases::Count(context_, *record, releases::Change::kRemove);
  if (state != State::kDead) record->clear_release();
  quarantine::EndIsolation(record);
  record->clear_slot();
  record->set_state(static_cast<uint32_t>(state));
  record->set_dead_reason(static_cast<uint32_t>(reason));
  record->set_end_time(context_.now.wall);
  retention = std::max(retention, dead_letter::RetentionEnd(context_.state, *record) - context_.now.wall);
  record->set_forget_time(context_.now.wall + retention);
  PutRecord(task, *record);
  context_.commit.Put(Family::kIndex, context_.keys.Done(queue->id, state, context_.now.wall, task), "");
  context_.commit.Put(Family::kIndex, context_.keys.Retention(record->forget_time(), task), "");
  context_.retention_added = std::min(context_.retention_added, Time{record->forget_time()});
  if (state != State::kDead) return;
  context_.Fact(LogFact::Kind::kTaskDead,
                FormatLogMessage("queue={} type={} task={} attempts={} reason={}", queue->name,
                                 context_.state.TypeName(TypeId(record->type_id())), task.ToString(), record->attempt(),
                                 v1::DeadReason_Name(static_cast<v1::DeadReason>(reason))));
}

void Lifecycle::EndWithRecord(Lease* lease, records::TaskRecord record, State state, DeadReason reason,
                              std::string_view result, std::string_view content_type) {
  ClearStop(&record);
  if (record.has_journal() && state != State::kCompleted && DeferEnd(lease, {state, reason}, &record)) return;
  QueueState* queue = context_.state.FindQueue(lease->queue);
  LoadDetails(lease);
  if (lease->has_unique_key) state == State::kDead ? RetireUniqueKeyOf(*lease, &record) : ReleaseUniqueKeyOf(lease);
  if (state != State::kDead) KeepInput(*lease, queue, &record);
  PutFinalRecord(lease->task, queue, state, reason, lease->result_retention, &record);
  if (state != State::kCompleted) ReportFailure(lease->task, lease->parent, record);
  Finish(lease->task, queue,
         {.state = state,
          .reason = reason,
          .type = lease->type,
          .lane = lease->lane(),
          .attempt = record.attempt(),
          .lease = lease,
          .result = result,
          .content_type = content_type,
          .record = &record});
}

}  // namespace penstock::broker

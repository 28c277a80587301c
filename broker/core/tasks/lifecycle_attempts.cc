// Recording the end of an attempt, and deciding whether another follows.

#include <cstdlib>
#include <string>
#include <utility>

#include "broker/core/conditions/failures.h"
#include "broker/core/files/task_files.h"
#include "broker/core/output/streams.h"
#include "broker/core/quarantine/suspicion.h"
#include "broker/core/tasks/lifecycle.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

struct AttemptRule {
  v1::AttemptOutcome outcome = v1::ATTEMPT_OUTCOME_UNSPECIFIED;  // unspecified: no attempt is recorded
  bool uses_number = false;                                      // the next run has a higher attempt number
  bool clears_suspicion = false;                                 // if a handler has run and reported it
  bool closes_callback = false;
  bool counts_failure = false;
};

AttemptRule RuleFor(AttemptEnd::Kind kind, bool started) {
  switch (kind) {
    case AttemptEnd::kCompleted:
      return {.outcome = v1::ATTEMPT_OUTCOME_COMPLETED,
              .uses_number = true,
              .clears_suspicion = true,
              .closes_callback = true};
    case AttemptEnd::kFailed:
      return {.outcome = v1::ATTEMPT_OUTCOME_FAILED,
              .uses_number = true,
              .clears_suspicion = true,
              .closes_callback = true,
              .counts_failure = true};
    case AttemptEnd::kSnoozed:
      return {.outcome = v1::ATTEMPT_OUTCOME_SNOOZED, .clears_suspicion = true};
    case AttemptEnd::kStopped:
      return {.outcome = v1::ATTEMPT_OUTCOME_STOPPED, .clears_suspicion = true};
    case AttemptEnd::kSuspended:
    case AttemptEnd::kStoppedAgain:
      return {.clears_suspicion = true};
    case AttemptEnd::kReleased:
      if (!started) return {};
      return {.outcome = v1::ATTEMPT_OUTCOME_RELEASED, .clears_suspicion = true};
    case AttemptEnd::kRecalled:
      return {};
    case AttemptEnd::kCancelled:
      return {.outcome = v1::ATTEMPT_OUTCOME_CANCELLED, .uses_number = started};
    case AttemptEnd::kLost:
      return {.outcome = v1::ATTEMPT_OUTCOME_LOST, .uses_number = started, .counts_failure = true};
    case AttemptEnd::kLostWithoutRetry:
      // An open callback would keep the task out of its dead-letter queue.
      return {
          .outcome = v1::ATTEMPT_OUTCOME_LOST, .uses_number = true, .closes_callback = true, .counts_failure = true};
    case AttemptEnd::kGraphFailed:
      // The attempts of its children have been counted.
      return {.outcome = v1::ATTEMPT_OUTCOME_FAILED, .uses_number = true};
  }
  std::abort();
}

// A delivery that never started says nothing about whether the workflow can continue.
bool KeepsStop(AttemptEnd::Kind kind, bool started) {
  return kind == AttemptEnd::kStopped || kind == AttemptEnd::kStoppedAgain || kind == AttemptEnd::kRecalled ||
         (kind == AttemptEnd::kReleased && !started);
}

// Excludes the last attempt from max_attempts. False: the task must run at most once, or has too many attempts.
bool RefundAttempt(const RetryPolicy& policy, records::TaskRecord* record) {
  constexpr uint32_t kRefundsMax = 50'000;  // Lease::attempt has 16 bits
  if (policy.max_attempts == 1 || record->attempt() > kRefundsMax) return false;
  record->set_attempt_base(record->attempt_base() + 1);
  return true;
}

}  // namespace

void Lifecycle::EndAttempt(Lease& lease, const AttemptEnd& end, records::TaskRecord* record) {
  const AttemptRule rule = RuleFor(end.kind, lease.started);
  QueueState* queue = context_.state.FindQueue(lease.queue);
  context_.Promise(*queue);
  record->set_attempt(rule.uses_number ? lease.attempt : lease.attempt - 1u);
  if (end.kind != AttemptEnd::kRecalled) record->clear_last_receipt_token();
  if (end.reported) record->set_last_token(lease.token.value());
  if (end.reported && rule.clears_suspicion) quarantine::ClearSuspicion(record);
  if (rule.outcome != v1::ATTEMPT_OUTCOME_UNSPECIFIED) AddAttempt(lease, end.worker, rule.outcome, end.error, record);
  KeepProgress(lease, record);
  ReportRunToParent(lease, end);
  if (record->has_stop() && !KeepsStop(end.kind, lease.started)) ClearStop(record);
  if (record->has_steps()) workflows_->LeaseChanged(lease.task);
  if (rule.closes_callback && record->has_steps()) workflows_->AttemptEnded(lease.task, record);
  if (record->has_output()) {
    const std::string warning = streams_->AttemptEnded(lease, end.kind == AttemptEnd::kCompleted);
    if (!warning.empty()) AppendLog(lease.task, lease.attempt, {{0, warning}}, record);
  }
  if (record->has_files()) {
    files_->attachments().AttemptEnded(lease, end.kind == AttemptEnd::kCompleted, record->files());
  }
  if (rule.counts_failure || end.kind == AttemptEnd::kGraphFailed) {
    context_.schedule_runs.AttemptFailed(lease.task, queue->name, end.error);
  }
  if (!rule.counts_failure) return;
  context_.state.Count(queue, Counter::kFailedTotal, 1);
  ++context_.stats.Of(queue, lease.type).failed;
  conditions::NoteFailure(context_, queue, lease.type, lease.task);
  if (rule.outcome == v1::ATTEMPT_OUTCOME_LOST) ++queue->times.attempts_lost;
}

void Lifecycle::KeepProgress(const Lease& lease, records::TaskRecord* record) {
  auto entry = progress_.extract(lease.task);
  // A checkpoint arrives as a report, even if the handler has reported no progress.
  if (entry && (entry.mapped().percent > 0 || !entry.mapped().text.empty())) {
    records::TaskRecord::Progress* kept = record->mutable_progress();
    kept->set_percent(entry.mapped().percent);
    kept->set_text(std::move(entry.mapped().text));
    kept->set_time(entry.mapped().time);
  } else if (lease.started && !record->has_steps()) {
    record->clear_progress();
  }
}

void Lifecycle::ReportRunToParent(Lease& lease, const AttemptEnd& end) {
  const bool failed = end.kind == AttemptEnd::kFailed || end.kind == AttemptEnd::kLost;
  if (!failed && end.kind != AttemptEnd::kSnoozed && end.kind != AttemptEnd::kSuspended) return;
  LoadDetails(&lease);
  if (lease.parent.task != 0) workflows_->ChildRunEnded(lease.task, lease.parent, failed ? &end.error : nullptr);
}

void Lifecycle::RejectUndelivered(const StoredTask& task, const ErrorText& error) {
  records::TaskRecord record = task.record ? *task.record : NewRecord(task);
  Lease lease = Borrow(task, record);
  lease.start_time = context_.now.wall;
  ++lease.attempt;
  EndAttempt(lease, {.kind = AttemptEnd::kFailed, .error = error}, &record);
  Reject(&lease, std::move(record), DeadReason::kRejected);
}

Lifecycle::RetryDecision Lifecycle::DecideRetry(const Lease& lease, bool refund, records::TaskRecord* record) {
  RetryDecision retry{LoadRunning(lease, *record)};
  retry.policy = PolicyOf(lease, retry.task());
  retry.failures = record->attempt() - record->attempt_base();
  const bool refunded = refund && RefundAttempt(retry.policy, record);
  retry.exhausted = !refunded && retry.failures >= retry.policy.max_attempts;
  return retry;
}

RetryPolicy Lifecycle::PolicyOf(const Lease& lease, const StoredTask* task) {
  const RetryPolicy& policy = context_.state.FindQueue(lease.queue)->settings.retry_policy;
  return task == nullptr || task->block == nullptr ? policy : task->extras().retry.On(policy);
}

void Lifecycle::AddAttempt(const Lease& lease, std::string_view worker, int outcome, const ErrorText& error,
                           records::TaskRecord* record) {
  records::AttemptRecord& attempt = attempt_;
  attempt.Clear();
  attempt.set_number(lease.attempt);
  attempt.mutable_worker()->assign(worker);
  attempt.set_start_time(lease.start_time);
  attempt.set_end_time(context_.now.wall);
  attempt.set_outcome(static_cast<uint32_t>(outcome));
  if (!error.type.empty()) attempt.mutable_error_type()->assign(error.type);
  if (!error.message.empty()) attempt.mutable_error_message()->assign(error.message);
  if (!error.detail.empty()) attempt.mutable_error_detail()->assign(error.detail);
  const std::string_view bytes = Serialize(attempt);
  size_t together = bytes.size();
  for (const std::string& before : record->attempts()) together += before.size();
  if (together > kAttemptsInRecord) {
    for (const std::string& before : record->attempts()) PutAttempt(lease.task, before, record);
    record->clear_attempts();
  }
  if (bytes.size() > kAttemptsInRecord) return PutAttempt(lease.task, bytes, record);
  record->add_attempts()->assign(bytes);
}

void Lifecycle::PutAttempt(TaskId task, std::string_view attempt, records::TaskRecord* record) {
  const uint32_t index = record->attempt_records();
  record->set_attempt_records(index + 1);
  context_.PutBody(Family::kTasks, context_.keys.Attempt(task, index), attempt);
  if (index >= kAttemptRecordsMax) {
    context_.commit.Delete(Family::kTasks, context_.keys.Attempt(task, index - kAttemptRecordsMax));
  }
}

}  // namespace penstock::broker

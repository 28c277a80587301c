// The transitions that only pull leases and SQS receipts have. core/pull/ decides when they happen.

#include <algorithm>
#include <utility>

#include "broker/core/dead_letter/sqs_rules.h"
#include "broker/core/result_cache/entries.h"
#include "broker/core/tasks/lifecycle.h"
#include "common/status.h"

namespace penstock::broker {

void Lifecycle::ExpireLease(Lease* lease, std::string_view worker, const ErrorText& error, bool sqs,
                            breaker::RetryTerms terms) {
  // The receive count stops here, because Lease::attempt has 16 bits.
  constexpr uint32_t kReceiveCountMax = 60'000;
  // After more receives, a message goes to the back of its lane, so that it cannot starve the others.
  constexpr uint32_t kReceivesInPlace = 10;

  if (lease->cancel_requested) return FinishCancelled(lease, worker, false);
  records::TaskRecord record = std::move(*TakeRecord(*lease));
  if (sqs && record.first_receive_time() == 0) record.set_first_receive_time(lease->start_time);
  EndAttempt(*lease, {AttemptEnd::kFailed, worker, error}, &record);
  const RetryDecision retry = DecideRetry(*lease, terms.refund, &record);
  const StoredTask* stored = retry.task();
  if (retry.exhausted) {
    if (!dead_letter::HasUnlimitedReceives(*this, stored, *context_.state.FindQueue(lease->queue), sqs)) {
      if (sqs) {
        record.set_last_receipt_queue_id(lease->queue.value());
        record.set_last_receipt_token(lease->token.value());
      }
      return Exhaust(lease, stored, std::move(record));
    }
    // Unlimited receives: the task always has one attempt left.
    if (record.attempt() >= kReceiveCountMax) record.set_attempt(record.attempt() - 1);
    record.set_attempt_base(record.attempt() + 1 - retry.policy.max_attempts);
  }
  if (terms.not_before != 0) return Return(lease, stored, std::move(record), terms.not_before, TimerKind::kRetryable);
  Time since = context_.now.wall;
  if (sqs && !lease->fifo && lease->attempt <= kReceivesInPlace && stored != nullptr && stored->block != nullptr) {
    since = std::min(since, std::max<Time>(record.run_time(), stored->extras().run_time));
  }
  Return(lease, stored, std::move(record), since, TimerKind::kReturned);
}

void Lifecycle::RevokeLease(Lease* lease, std::string_view worker, bool sqs) {
  records::TaskRecord record = RecordOf(*lease);
  if (sqs && record.first_receive_time() == 0) record.set_first_receive_time(lease->start_time);
  ReturnInPlace(lease, {AttemptEnd::kReleased, worker}, std::move(record));
}

void Lifecycle::Recall(Lease* lease) {
  if (lease->cancel_requested) return FinishCancelled(lease, "", false);
  ReturnInPlace(lease, {AttemptEnd::kRecalled}, RecordOf(*lease));
}

void Lifecycle::RecallForPurge(Lease* lease) {
  if (lease->cancel_requested) return FinishCancelled(lease, "", false);
  progress_.erase(lease->task);
  Return(lease, /*stored=*/nullptr, std::move(*TakeRecord(*lease)), context_.now.wall, TimerKind::kReturned);
}

absl::Status Lifecycle::CompleteWaiting(const StoredTask& task) {
  RETURN_IF_ERROR(LeaveLane(task));
  records::TaskRecord record = *task.record;
  Lease lease = Borrow(task, record);
  lease.start_time = context_.now.wall;
  EndAttempt(lease, {.kind = AttemptEnd::kCompleted, .reported = true}, &record);
  if (lease.cached) result_cache::Entries(context_, *this).Abandon(lease);  // an SQS consumer has no result
  StoreCompletion(&lease, "", "", "", std::move(record));
  return absl::OkStatus();
}

absl::Status Lifecycle::Hide(const StoredTask& task, Span duration) {
  if (duration == 0 && task.record->run_time() <= context_.now.wall) return absl::OkStatus();
  RETURN_IF_ERROR(LeaveLane(task));
  Lease lease = Borrow(task, *task.record);
  Return(&lease, &task, records::TaskRecord(*task.record), context_.now.wall + duration,
         duration == 0 ? TimerKind::kReturned : TimerKind::kRetryable);
  return absl::OkStatus();
}

}  // namespace penstock::broker

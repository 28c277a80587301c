// The transitions that only pull leases and SQS receipts have. core/pull/ decides when they happen.

#include <algorithm>
#include <utility>

#include "broker/core/quarantine/suspicion.h"
#include "broker/core/tasks/lifecycle.h"
#include "common/status.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {

void Lifecycle::ExpireLease(Lease* lease, std::string_view worker, const ErrorText& error, bool sqs,
                            breaker::RetryTerms terms) {
  // The receive count stops here, because Lease::attempt has 16 bits.
  constexpr uint32_t kReceiveCountMax = 60'000;
  // After more receives, a message goes to the back of its lane, so that it cannot starve the others.
  constexpr uint32_t kReceivesInPlace = 10;

  if (lease->cancel_requested) return FinishCancelled(lease, worker, false);
  QueueState* queue = context_.state.FindQueue(lease->queue);
  context_.Promise(*queue);
  records::TaskRecord record = TakeRecord(*lease);
  record.set_attempt(lease->attempt);
  if (sqs && record.first_receive_time() == 0) record.set_first_receive_time(lease->start_time);
  AddAttempt(*lease, worker, v1::ATTEMPT_OUTCOME_FAILED, error, &record);
  if (record.has_steps()) workflows_->AttemptEnded(lease->task, &record);
  context_.state.Count(queue, Counter::kFailedTotal, 1);
  ++context_.stats.Of(queue, lease->type).failed;
  const auto loaded = LoadRunning(*lease, record);
  const StoredTask* stored = loaded.ok() ? &*loaded : nullptr;
  const RetryPolicy policy = stored != nullptr ? PolicyOf(*queue, *stored) : queue->settings.retry_policy;
  const bool refunded = terms.refund && RefundAttempt(policy, &record);
  if (!refunded && record.attempt() - record.attempt_base() >= policy.max_attempts) {
    const bool own_policy = stored != nullptr && stored->block != nullptr && !stored->extras().retry.empty();
    if (!sqs || own_policy || !queue->settings.dead_letter_queue.empty()) {
      return Exhaust(lease, stored, std::move(record));
    }
    // Unlimited receives: the task always has one attempt left.
    if (record.attempt() >= kReceiveCountMax) record.set_attempt(record.attempt() - 1);
    record.set_attempt_base(record.attempt() + 1 - policy.max_attempts);
  }
  if (terms.not_before != 0) return Return(lease, stored, std::move(record), terms.not_before, TimerKind::kRetryable);
  Time since = context_.now.wall;
  if (sqs && !lease->fifo && lease->attempt <= kReceivesInPlace && stored != nullptr && stored->block != nullptr) {
    since = std::min(since, std::max<Time>(record.run_time(), stored->extras().run_time));
  }
  Return(lease, stored, std::move(record), since, TimerKind::kReturned);
}

void Lifecycle::Recall(Lease* lease) {
  if (lease->cancel_requested) return FinishCancelled(lease, "", false);
  context_.Promise(*context_.state.FindQueue(lease->queue));
  ReturnInPlace(lease, RecordOf(*lease));
}

void Lifecycle::RecallForPurge(Lease* lease) {
  if (lease->cancel_requested) return FinishCancelled(lease, "", false);
  Return(lease, /*stored=*/nullptr, TakeRecord(*lease), context_.now.wall, TimerKind::kReturned);
}

absl::Status Lifecycle::CompleteWaiting(const StoredTask& task) {
  RETURN_IF_ERROR(LeaveLane(task));
  records::TaskRecord record = *task.record;
  quarantine::ClearSuspicion(&record);
  Lease lease = Borrow(task, record);
  lease.start_time = context_.now.wall;
  AddAttempt(lease, "", v1::ATTEMPT_OUTCOME_COMPLETED, {}, &record);
  ReleaseUniqueKeyOf(task);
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

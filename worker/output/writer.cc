#include "worker/output/writer.h"

#include <algorithm>

#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/output/sender.h"

namespace penstock::worker_output {
namespace {

constexpr size_t kBufferBytes = 256 << 10;
constexpr size_t kBatchBytes = 64;  // without its writes
constexpr char kOutputErrorType[] = "output";

absl::Status LeaseLostError() { return absl::CancelledError("the output was not stored, because the lease is lost"); }

}  // namespace

absl::Status RunEndedError() { return absl::FailedPreconditionError("the handler has already returned"); }

size_t Writer::Write::size() const {
  constexpr size_t kOverhead = 48;
  return kOverhead + message.json().size() + message.step().size() + message.restart_step().size() +
         message.checkpoint().size() + follow_ups.FieldBytes();
}

absl::Status Writer::Emit(std::string json, const ItemOrigin& origin) {
  Write write;
  write.message.set_json(std::move(json));
  if (!origin.step.empty()) write.message.set_step(origin.step);
  RETURN_IF_ERROR(CheckFits(write));

  MutexLock lock(mu_);
  while (bytes_ >= kBufferBytes && closed_.ok() && !limit_.cancelled()) changed_.Wait(mu_);
  // Later writes fail too, or the stream would have a gap.
  if (bytes_ >= kBufferBytes)
    closed_.Update(absl::CancelledError("the run was cancelled while its output was waiting"));
  if (!closed_.ok()) {
    failure_seen_ = failure_.has_value();
    unaware_steps_.erase(origin.step);
    return closed_;
  }
  if (origin.step.empty()) {
    point_ = std::max(point_, Point(origin.after_sequence, 0));
    ++point_.second;
    if (point_ <= kept_) return absl::OkStatus();
    write.message.mutable_point()->set_after_sequence(point_.first);
    write.message.mutable_point()->set_ordinal(point_.second);
    has_unkept_ = true;
  } else {
    steps_with_items_.insert(origin.step);
  }
  Append(std::move(write));
  return absl::OkStatus();
}

absl::Status Writer::Checkpoint(SavedCheckpoint checkpoint) {
  Write write;
  write.message.set_checkpoint(std::move(checkpoint.data));
  write.follow_ups = std::move(checkpoint.follow_ups);
  MutexLock lock(mu_);
  RETURN_IF_ERROR(closed_);
  // Replacing an unsent checkpoint bounds the buffer without a wait.
  if (offset_ + writes_.size() > unsent_ && writes_.back().message.has_checkpoint()) {
    bytes_ -= writes_.back().size();
    writes_.pop_back();
  }
  Append(std::move(write));
  return absl::OkStatus();
}

void Writer::Keep() {
  MutexLock lock(mu_);
  if (!closed_.ok() || !std::exchange(has_unkept_, false)) return;
  Write write;
  write.message.set_keep(true);
  Append(std::move(write));
}

void Writer::RestartStep(const std::string& step) {
  MutexLock lock(mu_);
  if (!closed_.ok() || steps_with_items_.erase(step) == 0) return;
  Write write;
  write.message.set_restart_step(step);
  Append(std::move(write));
}

absl::Status Writer::CheckFits(const Write& write) const {
  if (write.size() <= sender_.message_room()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      fmt::format("the item needs {} bytes, but the broker's limits.message leaves {}; emit smaller values",
                  write.size(), sender_.message_room()));
}

void Writer::Append(Write write) {
  bytes_ += write.size();
  writes_.push_back(std::move(write));
  if (!std::exchange(scheduled_, true)) sender_.Schedule(queue_, shared_from_this());
}

std::optional<WriteFailure> Writer::Flush(const std::string& step, absl::Duration start) {
  MutexLock lock(mu_);
  const uint64_t end = offset_ + writes_.size();
  while (offset_ < end && !failure_) {
    if (const absl::Duration left = limit_.TimeLeft(start); left > absl::ZeroDuration()) {
      changed_.WaitFor(mu_, left);
    } else {
      Fail(absl::CancelledError("the run was cancelled before its output was stored"), Outcome::Cancelled());
    }
  }
  const bool tolerated =
      failure_ && failure_->outcome.kind() == Outcome::Kind::kReject && failure_seen_ && !unaware_steps_.contains(step);
  return tolerated ? std::nullopt : failure_;
}

Outcome Writer::Finish(Outcome outcome, absl::Duration start) {
  {
    MutexLock lock(mu_);
    closed_.Update(RunEndedError());
    changed_.SignalAll();
  }
  const std::optional<WriteFailure> failure = Flush("", start);
  if (!failure) return outcome;
  LogUnconfirmedItems(failure->status);
  const bool replaced = outcome.kind() == Outcome::Kind::kDone || outcome.kind() == Outcome::Kind::kSnooze ||
                        !outcome.awaited_steps().empty();
  return replaced ? failure->outcome : outcome;
}

void Writer::LogUnconfirmedItems(const absl::Status& cause) {
  size_t count = 0;
  {
    MutexLock lock(mu_);
    count = unconfirmed_items_;
  }
  if (count == 0) return;
  LogFor("worker").warn("discarded unconfirmed output task={} items={} error=\"{}\"", lease_.task_id, count,
                        std::string(cause.message()));
}

void Writer::OnCancel(CancelReason reason) {
  MutexLock lock(mu_);
  limit_.OnCancel(reason);
  if (limit_.lost()) Fail(LeaseLostError(), Outcome::Cancelled());
  changed_.SignalAll();
}

Writer::Filled Writer::Fill(size_t* room, v1::EmitRequest* request) {
  MutexLock lock(mu_);
  if (!writes_.empty()) {
    if (const absl::Status status = CheckFits(writes_.front()); !status.ok()) Reject(status);  // the limit has shrunk
  }
  scheduled_ = !writes_.empty();
  if (writes_.empty()) return Filled::kNoWrites;
  if (!request->batches().empty() && writes_.front().size() > *room) return Filled::kNoRoom;

  v1::OutputBatch& batch = *request->add_batches();
  batch.set_task_id(lease_.task_id);
  batch.set_fencing_token(lease_.fencing_token);
  batch.set_offset(offset_);
  for (const Write& write : writes_) {
    if (!batch.writes().empty() && write.size() > *room) break;
    v1::OutputWrite& sent = *batch.add_writes();
    sent = write.message;
    write.follow_ups.CopyTo(sent.mutable_follow_ups());
    *room -= std::min(*room, write.size());
  }
  *room -= std::min(*room, kBatchBytes);
  unsent_ = std::max(unsent_, offset_ + static_cast<uint64_t>(batch.writes_size()));
  return Filled::kBatch;
}

void Writer::OnResult(const v1::OutputBatchResult& result) {
  using Result = v1::OutputBatchResult;
  if (result.failure() == Result::FAILURE_STALE_LEASE) {
    lease_.on_lost();
    return OnCancel(CancelReason::kLeaseLost);
  }
  MutexLock lock(mu_);
  for (; offset_ < std::min(result.next_offset(), unsent_) && !writes_.empty(); ++offset_) {
    bytes_ -= writes_.front().size();
    writes_.pop_front();
  }
  kept_ = std::max(kept_, Point(result.kept().after_sequence(), result.kept().ordinal()));
  if (result.failure() == Result::FAILURE_TOO_LARGE) {
    Reject(absl::OutOfRangeError(result.message()));
  } else if (result.failure() != Result::FAILURE_UNSPECIFIED) {
    Reject(absl::FailedPreconditionError(result.message()));
  }
  scheduled_ = !writes_.empty();
  if (scheduled_) sender_.Schedule(queue_, shared_from_this());
  changed_.SignalAll();
}

void Writer::OnCallFailed(const absl::Status& status) {
  MutexLock lock(mu_);
  // The cause, such as an expired token, is not this task's, so it gets another attempt.
  const std::string message = "cannot store the output: " + std::string(status.message());
  Fail(absl::UnavailableError(message), Outcome::Retry({kOutputErrorType, message, ""}));
}

void Writer::Reject(const absl::Status& status) {
  Fail(status, Outcome::Reject({kOutputErrorType, std::string(status.message()), ""}));
}

void Writer::Fail(absl::Status status, Outcome outcome) {
  if (failure_) return;
  closed_ = status;
  failure_ = WriteFailure{std::move(status), std::move(outcome)};
  for (const Write& write : writes_) {
    if (write.message.has_json()) ++unconfirmed_items_;
    if (!write.message.step().empty()) unaware_steps_.insert(write.message.step());
  }
  writes_.clear();
  bytes_ = 0;
  changed_.SignalAll();
}

}  // namespace penstock::worker_output

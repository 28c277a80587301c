#include "worker/relay/source.h"

#include "client/call_status.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::relay {

absl::StatusOr<SourceCursor> SourceContext::ReadCursor(const std::string& queue) const {
  absl::StatusOr<SourceCursor> cursor = client_.GetCursor(queue, name_);
  if (!absl::IsPermissionDenied(cursor.status())) return cursor;
  // Any permission allows this call, so the broker's message names one that would not be enough.
  return absl::PermissionDeniedError(fmt::format("the relay lacks the enqueue permission for queue '{}'", queue));
}

void SourceContext::RequestStop() {
  MutexLock lock(mu_);
  stopping_ = true;
  stop_requested_.SignalAll();
}

bool SourceContext::stopping() const {
  MutexLock lock(mu_);
  return stopping_;
}

bool SourceContext::Sleep(absl::Duration duration) {
  const absl::Duration end = ElapsedNow() + duration;
  MutexLock lock(mu_);
  while (!stopping_ && ElapsedNow() < end) stop_requested_.WaitFor(mu_, end - ElapsedNow());
  return !stopping_;
}

void SourceContext::ReportUp() {
  {
    MutexLock lock(mu_);
    if (std::exchange(stats_.up, true)) return;
    logged_error_.clear();
  }
  LogFor("relay").info("source is up source={}", name_);
}

void SourceContext::ReportError(const absl::Status& error) {
  const std::string message(error.message());
  {
    MutexLock lock(mu_);
    stats_.up = false;
    ++stats_.errors;
    if (message == logged_error_ && ElapsedNow() - logged_at_ < absl::Minutes(1)) return;
    logged_error_ = message;
    logged_at_ = ElapsedNow();
  }
  LogFor("relay").error("source is down source={} error={}", name_, message);
}

void SourceContext::SetPaused(bool paused) {
  MutexLock lock(mu_);
  stats_.paused = paused;
}

void SourceContext::SetLag(std::optional<uint64_t> messages, std::optional<absl::Duration> oldest_age) {
  MutexLock lock(mu_);
  stats_.lag = messages;
  stats_.oldest_age = oldest_age;
}

void SourceContext::SetFailedRows(uint64_t rows) {
  MutexLock lock(mu_);
  stats_.failed_rows = rows;
}

void SourceContext::CountEnqueued(uint64_t messages) {
  MutexLock lock(mu_);
  stats_.enqueued += messages;
}

void SourceContext::CountRejected(uint64_t messages) {
  MutexLock lock(mu_);
  stats_.rejected += messages;
}

void SourceContext::CountGap() {
  MutexLock lock(mu_);
  ++stats_.gaps;
}

SourceStats SourceContext::stats() const {
  MutexLock lock(mu_);
  return stats_;
}

bool CanNeverFit(const absl::Status& status) {
  const std::string limit = LimitOf(status);
  if (limit == "limits.message" || MessageMaxIn(status)) return true;
  return limit == "max_waiting_bytes" && RetryAfterOf(status).value_or(absl::ZeroDuration()) == absl::ZeroDuration();
}

}  // namespace penstock::relay

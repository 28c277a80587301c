#include "worker/relay/source.h"

#include <unistd.h>

#include <array>

#include "absl/strings/cord.h"
#include "client/call_status.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/random.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "worker/relay/health_report.h"

namespace penstock::relay {
namespace {

constexpr char kBlindMarker[] = "penstock.dev/relay/blind";
constexpr char kContestedMarker[] = "penstock.dev/relay/contested";
constexpr absl::Duration kHangTimeout = absl::Minutes(1);
constexpr absl::Duration kHeartbeatInterval = absl::Seconds(5);
constexpr size_t kUnsentGapsMax = 10;

absl::Status MarkedError(const char* marker, std::string_view text) {
  absl::Status status = absl::FailedPreconditionError(ToAbsl(text));
  status.SetPayload(marker, absl::Cord());
  return status;
}

absl::Status LacksEnqueue(const std::string& queue) {
  return absl::PermissionDeniedError(fmt::format("the relay lacks the enqueue permission for queue '{}'", queue));
}

}  // namespace

absl::Status BlindError(std::string_view text) { return MarkedError(kBlindMarker, text); }
absl::Status ContestedError(std::string_view text) { return MarkedError(kContestedMarker, text); }
bool IsBlind(const absl::Status& status) { return status.GetPayload(kBlindMarker).has_value(); }
bool IsContested(const absl::Status& status) { return status.GetPayload(kContestedMarker).has_value(); }

std::string ToReportText(std::string_view text) {
  std::string result(text.substr(0, 1'024));
  CleanUtf8(&result);
  return result;
}

SourceContext::SourceContext(std::string name, std::string kind, std::string queue, Client& client,
                             std::map<std::string, std::string> configured)
    : name_(std::move(name)),
      kind_(std::move(kind)),
      queue_(std::move(queue)),
      client_(client),
      configured_(std::move(configured)),
      progress_at_(ElapsedNow()) {}

absl::StatusOr<SourceCursor> SourceContext::ReadCursor(const std::string& queue) const {
  absl::StatusOr<SourceCursor> cursor = client_.GetCursor(queue, name_);
  if (!absl::IsPermissionDenied(cursor.status())) return cursor;
  // Any permission allows this call, so the broker's message names one that would not be enough.
  return LacksEnqueue(queue);
}

bool SourceContext::IsConfigured(const SourceCursor& cursor) const {
  const auto found = configured_.find(cursor.name);
  return found != configured_.end() && (found->second.empty() || found->second == cursor.queue);
}

absl::StatusOr<std::string> SourceContext::Owner() {
  {
    MutexLock lock(mu_);
    if (owner_) return *owner_;
  }
  const absl::Status status = SendReport();
  MutexLock lock(mu_);
  if (owner_) return *owner_;
  stats_.paused = true;
  return absl::IsPermissionDenied(status) && !queue_.empty() ? LacksEnqueue(queue_) : status;
}

const std::string& SourceContext::Instance() {
  static const std::string kInstance = [] {
    std::array<char, 128> host = {};
    gethostname(host.data(), host.size() - 1);
    return ToReportText(fmt::format("{}:{}:{}", host.data(), getpid(), RandomHexId().substr(0, 6)));
  }();
  return kInstance;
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
  if (duration > kHangTimeout / 4) progress_at_ = end;  // a long poll interval is not a hang
  while (!stopping_ && ElapsedNow() < end) stop_requested_.WaitFor(mu_, end - ElapsedNow());
  return !stopping_;
}

void SourceContext::ReportUp() {
  {
    MutexLock lock(mu_);
    progress_at_ = ElapsedNow();
    stats_.error = absl::OkStatus();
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
    stats_.error = error;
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

void SourceContext::SetWarning(std::string_view text) {
  {
    MutexLock lock(mu_);
    if (stats_.warning == text) return;
    stats_.warning = text;
  }
  if (!text.empty()) LogFor("relay").warn("source needs attention source={} warning={}", name_, text);
}

void SourceContext::SetBlockage(std::string_view text) {
  MutexLock lock(mu_);
  stats_.blockage = text;
}

void SourceContext::ReportGap(std::string_view text) {
  LogFor("relay").error("source has a gap source={} error={}", name_, text);
  {
    MutexLock lock(mu_);
    ++stats_.gaps;
    if (unsent_gaps_.size() == kUnsentGapsMax) unsent_gaps_.erase(unsent_gaps_.begin());
    unsent_gaps_.push_back(ToReportText(text));
    if (unsent_gaps_.size() > 1) return;  // the last attempt failed
  }
  SendReport().IgnoreError();  // FlushGaps and the heartbeats retry, and report the error
}

absl::Status SourceContext::FlushGaps() {
  {
    MutexLock lock(mu_);
    if (unsent_gaps_.empty() || owner_ == "") return absl::OkStatus();
  }
  const absl::Status status = SendReport();
  return CannotTrackSource(status) ? absl::OkStatus() : status;
}

SourceStats SourceContext::stats() const {
  MutexLock lock(mu_);
  SourceStats stats = stats_;
  if (stats.error.ok() && ElapsedNow() - progress_at_ > kHangTimeout) {
    stats.up = false;
    stats.error = absl::DeadlineExceededError(
        "the relay has not completed a poll for over a minute; check the source's server, or restart the relay");
  }
  if (IsBlind(stats.error) || IsContested(stats.error)) {
    stats.lag.reset();
    stats.oldest_age.reset();
  }
  return stats;
}

void SourceContext::RunHeartbeats() {
  SourceStats sent;
  absl::Status status;
  absl::Duration due = ElapsedNow();
  while (Sleep(absl::Milliseconds(250))) {
    const SourceStats now = stats();
    const bool unchanged = now.up == sent.up && now.error == sent.error && now.warning == sent.warning &&
                           now.blockage == sent.blockage && now.failed_rows == sent.failed_rows;
    if (unchanged && ElapsedNow() < due) continue;
    sent = now;
    const absl::Status previous = std::exchange(status, SendReport());
    due = ElapsedNow() + (absl::IsUnavailable(status) ? absl::Seconds(1) : kHeartbeatInterval);
    if (status.ok() || status.code() == previous.code()) continue;
    LogFor("relay").warn("cannot report the source's health source={} error={}", name_, ToStd(status.message()));
  }
  if (!absl::IsDeadlineExceeded(status)) SendReport().IgnoreError();  // otherwise the last report expires
}

absl::Status SourceContext::SendReport() {
  MutexLock in_order(report_mu_);
  HealthReport report = {.name = name_, .kind = kind_, .queue = queue_, .stats = stats(), .stopping = stopping()};
  {
    MutexLock lock(mu_);
    report.gaps = unsent_gaps_;
  }
  const absl::StatusOr<std::string> owner = SendHealthReport(client_, report);
  MutexLock lock(mu_);
  if (!owner_ && CannotTrackSource(owner.status())) owner_ = "";
  RETURN_IF_ERROR(owner.status());
  owner_ = *owner;
  for (const std::string& gap : report.gaps) std::erase(unsent_gaps_, gap);
  return absl::OkStatus();
}

bool CanNeverFit(const absl::Status& status) {
  const std::string limit = LimitOf(status);
  if (limit == "limits.message" || MessageMaxIn(status)) return true;
  return (limit == "max_waiting_bytes" || limit == "max_stored_bytes" || limit == "quota.stored_bytes") &&
         RetryAfterOf(status).value_or(absl::ZeroDuration()) == absl::ZeroDuration();
}

bool IsBackPressure(const absl::Status& status) {
  return absl::IsResourceExhausted(status) &&
         RetryAfterOf(status).value_or(absl::ZeroDuration()) != absl::ZeroDuration();
}

}  // namespace penstock::relay

#include "worker/outcome.h"

#include <algorithm>
#include <cerrno>

#include "absl/strings/cord.h"
#include "absl/strings/match.h"
#include "client/proto_time.h"
#include "penstock/v1/worker_service.pb.h"
#include "worker/follow_ups.h"
#include "worker/report_text.h"
#include "worker/steps/status.h"

namespace penstock {
namespace {

// A v1::TaskOutcome::Failed without its error.
constexpr char kRetryAfterPayload[] = "penstock.dev/RetryAfter";

absl::Status AddRetryAfter(absl::Status error, absl::Duration delay, CoolScope cool, bool keep_backoff) {
  const absl::Duration longest = cool == CoolScope::kTask ? absl::Hours(24 * 365) : kCoolMax;
  v1::TaskOutcome::Failed retry;
  SetProto(std::clamp(delay, absl::ZeroDuration(), longest), retry.mutable_retry_after());
  retry.set_cool(static_cast<v1::CoolScope>(cool));
  retry.set_keep_backoff(keep_backoff);
  error.SetPayload(kRetryAfterPayload, absl::Cord(retry.SerializeAsString()));
  return error;
}

// absl::ErrnoToStatus gives these errors the codes of permanent ones, and keeps only their description.
bool IsTransientErrno(const absl::Status& status) {
  for (const int number : {EPIPE, EBUSY, ENOTCONN, ESHUTDOWN, ETXTBSY, EADDRINUSE, EADDRNOTAVAIL, EALREADY}) {
    if (status.code() == absl::ErrnoToStatusCode(number) &&
        absl::StrContains(status.message(), absl::ErrnoToStatus(number, "").message())) {
      return true;
    }
  }
  return false;
}

}  // namespace

absl::Status WithRetryAfter(absl::Status error, absl::Duration delay, CoolScope cool) {
  return AddRetryAfter(std::move(error), delay, cool, /*keep_backoff=*/false);
}

absl::Status WithRetryAfterAtLeast(absl::Status error, absl::Duration delay, CoolScope cool) {
  return AddRetryAfter(std::move(error), delay, cool, /*keep_backoff=*/true);
}

Outcome Outcome::FromStatus(const absl::Status& status) {
  if (status.ok()) return Done();
  if (IsSuspended(status)) return Outcome(Kind::kSnooze);
  if (steps::Stop stop = steps::StopOf(status); stop.reason != steps::Stop::kNone) {
    Outcome outcome = Reject({"step", std::string(status.message()), ""});
    outcome.stop_ = std::move(stop);
    return outcome;
  }
  if (ChildFailureOf(status)) {
    Outcome outcome = Reject({"child failed", std::string(status.message()), ""});
    outcome.child_failed_ = true;
    return outcome;
  }
  HandlerError error{absl::StatusCodeToString(status.code()), std::string(status.message()), ""};
  if (status.GetPayload(kFollowUpLimitPayload)) return Reject(std::move(error));
  if (const auto payload = status.GetPayload(kRetryAfterPayload)) {
    if (v1::TaskOutcome::Failed retry; retry.ParseFromString(std::string(*payload))) {
      Outcome outcome =
          RetryAfter(FromProto(retry.retry_after()), std::move(error), static_cast<CoolScope>(retry.cool()));
      outcome.keep_backoff_ = retry.keep_backoff();
      return outcome;
    }
  }
  switch (status.code()) {
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kNotFound:
    case absl::StatusCode::kAlreadyExists:
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kOutOfRange:
    case absl::StatusCode::kUnimplemented:
    case absl::StatusCode::kPermissionDenied:
      return IsTransientErrno(status) ? Retry(std::move(error)) : Reject(std::move(error));
    default:
      return Retry(std::move(error));
  }
}

void Outcome::CleanTexts(size_t type_max, size_t text_max) {
  // Not shortened, so that the broker's answer says what is wrong with it.
  if (!content_type_.empty()) CleanText(content_type_.size(), &content_type_);
  if (kind_ != Kind::kRetry && kind_ != Kind::kReject) return;
  CleanText(type_max, &error_.type);
  CleanText(type_max, &stop_.step);
  constexpr size_t kBaseTypesMax = 32;
  error_.base_types.resize(std::min(error_.base_types.size(), kBaseTypesMax));
  for (std::string& type : error_.base_types) CleanText(type_max, &type);
  // The limit is for both together, and neither may displace the other.
  CleanErrorText(text_max - std::min(error_.detail.size(), text_max / 2), &error_.message);
  CleanErrorText(text_max - error_.message.size(), &error_.detail);
}

}  // namespace penstock

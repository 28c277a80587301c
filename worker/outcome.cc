#include "worker/outcome.h"

#include <algorithm>
#include <cerrno>

#include "absl/strings/match.h"
#include "worker/follow_ups.h"
#include "worker/report_text.h"
#include "worker/steps/status.h"

namespace penstock {
namespace {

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

Outcome Outcome::FromStatus(const absl::Status& status) {
  if (IsSuspended(status)) return Outcome(Kind::kSnooze);
  if (ChildFailureOf(status)) {
    Outcome outcome = Reject({"child failed", std::string(status.message()), ""});
    outcome.child_failed_ = true;
    return outcome;
  }
  HandlerError error{absl::StatusCodeToString(status.code()), std::string(status.message()), ""};
  if (status.GetPayload(kFollowUpLimitPayload)) return Reject(std::move(error));
  switch (status.code()) {
    case absl::StatusCode::kOk:
      return Done();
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
  constexpr size_t kBaseTypesMax = 32;
  error_.base_types.resize(std::min(error_.base_types.size(), kBaseTypesMax));
  for (std::string& type : error_.base_types) CleanText(type_max, &type);
  // The limit is for both together, and neither may displace the other.
  CleanErrorText(text_max - std::min(error_.detail.size(), text_max / 2), &error_.message);
  CleanErrorText(text_max - error_.message.size(), &error_.detail);
}

}  // namespace penstock

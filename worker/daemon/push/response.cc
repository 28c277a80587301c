#include "worker/daemon/push/response.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/clock.h"
#include "common/text.h"
#include "common/unavailable_result.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "worker/daemon/push/excerpt.h"

namespace penstock::push {
namespace {

constexpr absl::Duration kRetryAfterMax = absl::Hours(24);
constexpr size_t kContentTypeBytesMax = 128;  // the broker's limit

// Like those of the request, its path and query may be secret.
std::string DescribeLocation(const Url& url, const std::string& location) {
  const absl::StatusOr<Url> target = url.Resolve(location);
  if (!target.ok()) return "that is not an HTTP URL";
  if (target->path == url.path) return target->Origin() + " with the same path";
  if (target->path == url.path + "/") return target->Origin() + " with the same path plus a trailing slash";
  if (target->path + "/" == url.path) return target->Origin() + " with the same path minus its trailing slash";
  return target->Origin() + " with another path";
}

}  // namespace

std::optional<absl::Duration> ParseRetryAfter(const std::string& text, absl::Time now) {
  absl::Duration delay;
  if (double seconds = 0; absl::SimpleAtod(text, &seconds) && std::isfinite(seconds)) {
    delay = absl::Seconds(seconds);
  } else if (const time_t date = curl_getdate(text.c_str(), nullptr); date > 0) {
    delay = absl::FromTimeT(date) - now;
  }
  if (delay <= absl::ZeroDuration()) return std::nullopt;
  return std::min(delay, kRetryAfterMax);
}

Outcome CompletionOf(Response response, TaskContext& context) {
  if (!response.body_error.empty()) {
    context.Log(fmt::format("the status was {}, but the body is not stored: {}", response.status, response.body_error));
    return Outcome::Done("", std::string(kUnavailableResultType));
  }
  if (response.content_type.size() > kContentTypeBytesMax || !IsUtf8(response.content_type)) {
    context.Log("the response's Content-Type is not stored: it is too long or not UTF-8");
    response.content_type.clear();
  }
  return Outcome::Done(std::move(response.body), std::move(response.content_type));
}

Outcome FailureOf(const Options& options, const Request& request, const Response& response, bool outage) {
  HandlerError error = {fmt::format("http {}", response.status),
                        fmt::format("{} responded with status {}", request.url.Origin(), response.status), ""};
  if (response.status / 100 == 3 && !response.location.empty()) {
    // No excerpt, because the body usually repeats the location.
    error.message +=
        fmt::format(" and Location {}; redirects are not followed", DescribeLocation(request.url, response.location));
  } else {
    error.detail = RedactedExcerpt(options, request, response.body);
  }
  const std::vector<int>& rejected = options.reject_statuses;
  if (std::find(rejected.begin(), rejected.end(), response.status) != rejected.end())
    return Outcome::Reject(std::move(error));
  const bool overloaded = response.status == 429 || (response.status == 503 && outage);
  // Without a delay, the broker uses the task's backoff, also for the cooldown.
  const absl::Duration delay = ParseRetryAfter(response.retry_after, WallNow()).value_or(-absl::InfiniteDuration());
  return Outcome::RetryAfterAtLeast(delay, std::move(error), overloaded ? options.cool : CoolScope::kTask);
}

Outcome FailureOf(const Url& url, const absl::Status& status) {
  const std::string message = fmt::format("{}: {}", url.Origin(), ToStd(status.message()));
  if (absl::IsPermissionDenied(status)) return Outcome::Reject({"http request", message, ""});
  return Outcome::Retry({absl::IsDeadlineExceeded(status) ? "http timeout" : "http connection", message, ""});
}

}  // namespace penstock::push

#include "broker/web/results.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "broker/web/resources.h"
#include "broker/web/task_request.h"
#include "common/unavailable_result.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr absl::Duration kFreshMax = absl::Hours(1);
// Caches count in whole seconds, and from when the answer has reached them.
constexpr absl::Duration kCacheMargin = absl::Seconds(2);

// A handler has said it, so it may be anything.
std::string ContentTypeOfResult(const v1::Task& task) {
  const std::string& type = task.result_content_type();
  if (!web::IsSafeContentType(type)) return "application/octet-stream";
  // Browsers would guess another one.
  const std::string small = absl::AsciiStrToLower(type);
  const bool lacks_charset = small.starts_with("text/") && small.find("charset") == std::string::npos;
  const std::string& bytes = task.result();
  const bool ascii =
      std::all_of(bytes.begin(), bytes.end(), [](char c) { return static_cast<unsigned char>(c) < 0x80; });
  return lacks_charset && !ascii && IsUtf8(bytes) ? type + "; charset=utf-8" : type;
}

void AnswerResult(const web::TaskRequest& request, web::FoundTask found) {
  v1::Task& task = found.task;
  if (!found.finished) return request.AnswerUnfinished(task);
  if (task.state() != v1::TASK_STATE_COMPLETED) return request.RejectIncomplete(task);
  if (IsUnavailableResult(task.result_content_type())) {
    return request.Reject(UnavailableResultError(task.task_id()), "The task completed, but its result is unavailable.",
                          409);
  }
  Exchange& exchange = *request.exchange;
  exchange.SetHeader("Cache-Control", CacheControlFor(found.cacheable_for, request.link.has_value()));
  if (!request.link) exchange.SetHeader("Vary", "Authorization, Cookie, Origin");
  exchange.SetHeader("Content-Type", ContentTypeOfResult(task));
  AnswerResource(exchange, std::move(*task.mutable_result()));
}

}  // namespace

std::string CacheControlFor(absl::Duration left, bool link) {
  const int64_t seconds = absl::ToInt64Seconds(left - kCacheMargin);
  if (seconds < 2) return "no-store";
  if (!link) return fmt::format("private, max-age={}", seconds);
  const int64_t fresh = std::min(seconds / 2, absl::ToInt64Seconds(kFreshMax));
  return fmt::format("public, max-age={0}, stale-while-revalidate={1}, stale-if-error={1}", fresh, seconds - fresh);
}

void ServeResult(Api& api, std::string_view task_id, Caller caller, const std::shared_ptr<Exchange>& exchange) {
  if (!web::BeginTaskContent(*exchange)) return;
  web::AwaitTask({&api, std::move(caller), exchange, "result", std::string(task_id)}, AnswerResult);
}

void ServeLink(Api& front, std::string_view link, const std::shared_ptr<Exchange>& exchange) {
  if (!web::BeginTaskContent(*exchange)) return;
  std::optional<web::TaskRequest> request = web::RequestOfLink(front, kResultLink, link, "result", exchange);
  if (request) web::AwaitTask(*std::move(request), AnswerResult);
}

}  // namespace penstock::broker

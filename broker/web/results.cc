#include "broker/web/results.h"

#include <algorithm>
#include <atomic>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "broker/api/access/guard.h"
#include "broker/api/fields.h"
#include "broker/api/tasks/result_links.h"
#include "broker/web/connect_error.h"
#include "broker/web/resources.h"
#include "broker/web/signed_links.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/unavailable_result.h"
#include "common/units.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {
namespace {

using google::protobuf::util::TimeUtil;

constexpr absl::Duration kFreshMax = absl::Hours(1);
// Caches count in whole seconds, and from when the answer has reached them.
constexpr absl::Duration kCacheMargin = absl::Seconds(2);
constexpr absl::Duration kResultWaitMax = absl::Hours(1);

// Seconds, or a duration with a unit.
std::optional<absl::Duration> ParseWait(std::string_view text) {
  absl::StatusOr<absl::Duration> wait = ParseDuration(text);
  if (!wait.ok()) wait = ParseDuration(fmt::format("{}s", text));
  if (!wait.ok()) return std::nullopt;
  return std::min(*wait, kResultWaitMax);
}

// From ?wait=30, ?timeout=30 (the field of WaitTask) or "Prefer: respond-async, wait=30".
absl::StatusOr<absl::Duration> RequestedWait(const HttpRequest& request) {
  std::optional<absl::Duration> wait;
  for (const auto& [name, value] : request.query) {
    if (name != "wait" && name != "timeout") continue;
    if (wait) return InvalidField(name, "the URL has more than one wait time; give one value");
    wait = ParseWait(value);
    if (!wait) return InvalidField(name, "expected seconds or a duration, such as 30 or 2m");
  }
  // RFC 7240 requires ignoring a preference that is not understood.
  const std::string header = absl::AsciiStrToLower(request.JoinedHeader("prefer"));
  for (const absl::string_view item : absl::StrSplit(header, absl::ByAnyChar(",;"))) {
    const std::pair<absl::string_view, absl::string_view> parts = absl::StrSplit(item, '=');
    if (!wait && absl::StripAsciiWhitespace(parts.first) == "wait") wait = ParseWait(ToStd(parts.second));
  }
  return wait.value_or(absl::ZeroDuration());
}

absl::Status ReadTaskKey(const HttpRequest& request, v1::WaitTaskRequest* out) {
  for (const auto& [name, value] : request.query) {
    if (name != "queue" && name != "uniqueKey" && name != "unique_key" && name != "type" && name != "group") continue;
    std::string& field = name == "queue"   ? *out->mutable_queue()
                         : name == "type"  ? *out->mutable_type()
                         : name == "group" ? *out->mutable_group()
                                           : *out->mutable_unique_key();
    if (!field.empty()) return InvalidField(name, "appears more than once in the URL; give one value");
    if (!IsUtf8(value)) return InvalidField(name, "must be valid UTF-8");
    field = value;
  }
  return out->unique_key().empty() ? InvalidField("uniqueKey", "is required in a URL without a task ID")
                                   : absl::OkStatus();
}

// A handler has said it, so it may be anything.
std::string ContentTypeOfResult(const v1::Task& task) {
  const std::string& type = task.result_content_type();
  const auto printable = [](char c) { return absl::ascii_isprint(static_cast<unsigned char>(c)); };
  if (type.find('/') == std::string::npos || !std::all_of(type.begin(), type.end(), printable)) {
    return "application/octet-stream";
  }
  // Browsers would guess another one.
  const std::string small = absl::AsciiStrToLower(type);
  const bool lacks_charset = small.starts_with("text/") && small.find("charset") == std::string::npos;
  const std::string& bytes = task.result();
  const bool ascii =
      std::all_of(bytes.begin(), bytes.end(), [](char c) { return static_cast<unsigned char>(c) < 0x80; });
  return lacks_charset && !ascii && IsUtf8(bytes) ? type + "; charset=utf-8" : type;
}

void AnswerLinkEnded(Exchange& exchange) { exchange.AnswerText(410, "This link has expired."); }

// A WaitTask on behalf of an HTTP request. Owns itself until its end.
class ResultCall final : public Call, public std::enable_shared_from_this<ResultCall> {
 public:
  ResultCall(Api& api, Caller caller, std::optional<ResultLink> link, std::shared_ptr<Exchange> exchange)
      : api_(api), caller_(std::move(caller)), link_(link), exchange_(std::move(exchange)) {}

  void Start(std::string_view task_id) {
    const absl::StatusOr<absl::Duration> wait = RequestedWait(exchange_->request);
    if (!wait.ok()) return AnswerError(*exchange_, wait.status());
    if (task_id.empty()) {
      const absl::Status key = ReadTaskKey(exchange_->request, &request_);
      if (!key.ok()) return AnswerError(*exchange_, key);
    }
    self_ = shared_from_this();
    request_.set_task_id(std::string(task_id));
    wait_ = absl::ToInt64Seconds(*wait);
    SetDuration(ToMicros(*wait), request_.mutable_timeout());
    Run(MethodFor(request_), api_, request_, &response_, *this);
  }

  Caller caller() const override { return caller_; }
  absl::Duration Patience() const override { return absl::InfiniteDuration(); }
  bool IsGone() const override { return gone_; }
  ResponseSlot* response_slot() override { return &slot_; }
  void WakeAfter(absl::Duration time, std::function<void()> wake) override {
    exchange_->Post([self = shared_from_this(), time, wake = std::move(wake)] {
      self->exchange_->After(time, wake);
      self->exchange_->OnGone([self, wake] {
        self->gone_ = true;
        wake();
      });
    });
  }
  void End(const absl::Status& status) override {
    const std::shared_ptr<ResultCall> self = std::move(self_);
    const ReadingTime time = api_.context.ReadingNow();
    exchange_->Post([self, status, time] { self->Answer(status, time); });
  }

 private:
  // Those who read a link are people without an account: they get a sentence, and nothing of the task.
  void Refuse(const absl::Status& status, std::string_view for_people, int http_status = 0) {
    if (!link_) return AnswerError(*exchange_, status, http_status);
    exchange_->AnswerText(http_status == 0 ? ConnectStatus(status).HttpStatus() : http_status, for_people);
  }

  void Answer(absl::Status status, const ReadingTime& time) {
    exchange_->reservation = std::move(slot_.reservation);
    v1::Task& task = *response_.mutable_task();
    const auto stored = [&time](const auto& shown) {
      return TimeUtil::TimestampToMicroseconds(shown) - time.wall_offset;
    };
    if (link_ && time.now >= link_->end) return AnswerLinkEnded(*exchange_);
    if (link_ && status.ok() && stored(task.create_time()) > link_->made) status = absl::NotFoundError("");
    if (status.ok() && task.withheld())
      status = absl::PermissionDeniedError("reading this result requires the read-payloads permission");
    if (absl::IsNotFound(status)) return Refuse(status, "This result is no longer available.");
    if (!status.ok()) return Refuse(status, "This result is temporarily unavailable. Try again later.");
    const std::string state = absl::AsciiStrToLower(v1::TaskState_Name(task.state()).substr(std::size("TASK_STATE")));
    if (wait_ > 0) exchange_->SetHeader("Preference-Applied", fmt::format("wait={}", wait_));
    if (!response_.finished()) {
      exchange_->SetHeader("Retry-After", "5");
      exchange_->SetHeader("Refresh", "5");
      return exchange_->AnswerText(
          202, link_ ? "This result is not ready yet." : fmt::format("the task has not finished (state: {})", state));
    }
    if (task.state() != v1::TASK_STATE_COMPLETED) {
      std::string message = fmt::format("the task is {} and has no result", state);
      if (task.state() == v1::TASK_STATE_DEAD && !task.attempts().empty() && task.attempts().rbegin()->has_error()) {
        message += "; its last error was: " + task.attempts().rbegin()->error().message();
      }
      return Refuse(absl::FailedPreconditionError(message), "The task did not complete, so there is no result.", 409);
    }
    if (IsUnavailableResult(task.result_content_type())) {
      return Refuse(UnavailableResultError(task.task_id()), "The task completed, but its result is unavailable.", 409);
    }
    Time end = task.has_forget_time() ? stored(task.forget_time()) : time.now;
    if (link_) end = std::min(end, link_->end);
    if (request_.task_id().empty()) end = time.now;  // the key may select a newer task at any time
    exchange_->SetHeader("Cache-Control", CacheControlFor(ToDuration(end - time.now), link_.has_value()));
    if (!link_) exchange_->SetHeader("Vary", "Authorization, Cookie, Origin");
    exchange_->SetHeader("Content-Type", ContentTypeOfResult(task));
    AnswerResource(*exchange_, std::move(*task.mutable_result()));
  }

  Api& api_;
  const Caller caller_;
  const std::optional<ResultLink> link_;
  const std::shared_ptr<Exchange> exchange_;
  std::shared_ptr<ResultCall> self_;
  v1::WaitTaskRequest request_;
  v1::WaitTaskResponse response_;
  ResponseSlot slot_;
  int64_t wait_ = 0;  // seconds
  std::atomic<bool> gone_ = false;
};

// A result is its handler's text: a script in it must not run, least of all with its reader's rights.
bool BeginResult(Exchange& exchange) {
  exchange.SetHeader("Content-Security-Policy", "sandbox");
  exchange.SetHeader("Referrer-Policy", "no-referrer");
  exchange.SetHeader("X-Robots-Tag", "noindex");
  return IsRead(exchange);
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
  if (!BeginResult(*exchange)) return;
  std::make_shared<ResultCall>(api, std::move(caller), std::nullopt, exchange)->Start(task_id);
}

void ServeLink(Api& front, std::string_view link, const std::shared_ptr<Exchange>& exchange) {
  if (!BeginResult(*exchange)) return;
  const absl::StatusOr<web::VerifiedLink> read = web::VerifyLink(front, kResultLink, link);
  if (absl::IsUnavailable(read.status()))
    return exchange->AnswerText(503, "This result is temporarily unavailable. Try again later.");
  if (!read.ok()) return exchange->AnswerText(404, "This link is invalid. Check that it was copied in full.");
  if (read->TimeLeft() <= absl::ZeroDuration()) return AnswerLinkEnded(*exchange);
  Caller caller = {.address = exchange->request.address, .via = "web", .vouched = true, .peer = exchange->request.peer};
  std::make_shared<ResultCall>(*read->signer, std::move(caller), read->content, exchange)
      ->Start(read->content.task.ToString());
}

}  // namespace penstock::broker

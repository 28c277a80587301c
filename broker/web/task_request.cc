#include "broker/web/task_request.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "broker/api/access/guard.h"
#include "broker/api/fields.h"
#include "broker/api/uids/uid.h"
#include "broker/web/connect_error.h"
#include "broker/web/resources.h"
#include "broker/web/signed_links.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/units.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker::web {
namespace {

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

std::string LowercaseStateOf(const v1::Task& task) {
  return absl::AsciiStrToLower(v1::TaskState_Name(task.state()).substr(std::size("TASK_STATE")));
}

std::string TemporarilyUnavailable(std::string_view noun) {
  return fmt::format("This {} is temporarily unavailable. Try again later.", noun);
}

void AnswerLinkEnded(Exchange& exchange) { exchange.AnswerText(410, "This link has expired."); }

// A WaitTask on behalf of an HTTP request. Owns itself until its end.
class WaitOverHttp final : public Call, public std::enable_shared_from_this<WaitOverHttp> {
 public:
  WaitOverHttp(TaskRequest http, OnTaskFound found) : http_(std::move(http)), found_(std::move(found)) {}

  void Start() {
    Exchange& exchange = *http_.exchange;
    const absl::StatusOr<absl::Duration> wait = RequestedWait(exchange.request);
    if (!wait.ok()) return AnswerError(exchange, wait.status());
    if (http_.task_id.empty()) {
      const absl::Status key = ReadTaskKey(exchange.request, &request_);
      if (!key.ok()) return AnswerError(exchange, key);
    }
    self_ = shared_from_this();
    request_.set_task_id(http_.task_id);
    wait_ = absl::ToInt64Seconds(*wait);
    SetDuration(ToMicros(*wait), request_.mutable_timeout());
    Run(MethodFor(request_), *http_.api, request_, &response_, *this);
  }

  Caller caller() const override { return http_.caller; }
  absl::Duration Patience() const override { return absl::InfiniteDuration(); }
  bool IsGone() const override { return gone_; }
  ResponseSlot* response_slot() override { return &slot_; }
  void WakeAfter(absl::Duration time, std::function<void()> wake) override {
    http_.exchange->Post([self = shared_from_this(), time, wake = std::move(wake)] {
      self->http_.exchange->After(time, wake);
      self->http_.exchange->OnGone([self, wake] {
        self->gone_ = true;
        wake();
      });
    });
  }
  void End(const absl::Status& status) override {
    const std::shared_ptr<WaitOverHttp> self = std::move(self_);
    const ReadingTime time = http_.api->context.ReadingNow();
    http_.exchange->Post([self, status, time] { self->Finish(status, time); });
  }

 private:
  void Finish(absl::Status status, const ReadingTime& time) {
    Exchange& exchange = *http_.exchange;
    const std::optional<ResultLink>& link = http_.link;
    exchange.reservation = std::move(slot_.reservation);
    v1::Task& task = *response_.mutable_task();
    const auto stored = [&time](const auto& shown) {
      return google::protobuf::util::TimeUtil::TimestampToMicroseconds(shown) - time.wall_offset;
    };
    if (link && time.now >= link->end) return AnswerLinkEnded(exchange);
    if (link && status.ok() && stored(task.create_time()) > link->made) status = absl::NotFoundError("");
    if (status.ok() && task.withheld()) {
      status =
          absl::PermissionDeniedError(fmt::format("reading this {} requires the read-payloads permission", http_.noun));
    }
    // Like a dead task, a rejected outbox row has no result.
    if (absl::IsFailedPrecondition(status) && !uids::ParseUid(http_.task_id).empty()) {
      return AnswerError(exchange, status, 409);
    }
    if (!status.ok()) return http_.Fail(status);
    if (wait_ > 0) exchange.SetHeader("Preference-Applied", fmt::format("wait={}", wait_));
    Time end = task.has_forget_time() ? stored(task.forget_time()) : time.now;
    if (link) end = std::min(end, link->end);
    if (http_.task_id.empty()) end = time.now;  // the key may select a newer task at any time
    found_(http_, {std::move(task), response_.finished(), ToDuration(end - time.now)});
  }

  const TaskRequest http_;
  const OnTaskFound found_;
  std::shared_ptr<WaitOverHttp> self_;
  v1::WaitTaskRequest request_;
  v1::WaitTaskResponse response_;
  ResponseSlot slot_;
  int64_t wait_ = 0;  // seconds
  std::atomic<bool> gone_ = false;
};

}  // namespace

void TaskRequest::Reject(const absl::Status& status, std::string_view for_people, int http_status) const {
  if (!link) return AnswerError(*exchange, status, http_status);
  exchange->AnswerText(http_status == 0 ? ConnectStatus(status).HttpStatus() : http_status, for_people);
}

void TaskRequest::Fail(const absl::Status& status) const {
  Reject(status, absl::IsNotFound(status) ? fmt::format("This {} is no longer available.", noun)
                                          : TemporarilyUnavailable(noun));
}

void TaskRequest::AnswerUnfinished(const v1::Task& task, std::string_view hint) const {
  exchange->SetHeader("Retry-After", "5");
  exchange->SetHeader("Refresh", "5");
  exchange->AnswerText(202, link
                                ? fmt::format("This {} is not ready yet.", noun)
                                : fmt::format("the task has not finished (state: {}){}", LowercaseStateOf(task), hint));
}

void TaskRequest::RejectIncomplete(const v1::Task& task) const {
  std::string message = fmt::format("the task is {} and has no {}", LowercaseStateOf(task), noun);
  if (task.state() == v1::TASK_STATE_DEAD && !task.attempts().empty() && task.attempts().rbegin()->has_error()) {
    message += "; its last error was: " + task.attempts().rbegin()->error().message();
  }
  Reject(absl::FailedPreconditionError(message), fmt::format("The task did not complete, so there is no {}.", noun),
         409);
}

bool BeginTaskContent(Exchange& exchange) {
  exchange.SetHeader("Content-Security-Policy", "sandbox");
  exchange.SetHeader("Referrer-Policy", "no-referrer");
  exchange.SetHeader("X-Robots-Tag", "noindex");
  return IsRead(exchange);
}

bool IsSafeContentType(std::string_view type) {
  const auto printable = [](char c) { return absl::ascii_isprint(static_cast<unsigned char>(c)); };
  return type.find('/') != std::string_view::npos && std::all_of(type.begin(), type.end(), printable);
}

std::optional<TaskRequest> RequestOfLink(Api& front, const LinkKind& kind, std::string_view token,
                                         std::string_view noun, const std::shared_ptr<Exchange>& exchange) {
  const absl::StatusOr<VerifiedLink> link = VerifyLink(front, kind, token);
  if (absl::IsUnavailable(link.status())) {
    exchange->AnswerText(503, TemporarilyUnavailable(noun));
  } else if (!link.ok()) {
    exchange->AnswerText(404, "This link is invalid. Check that it was copied in full.");
  } else if (link->TimeLeft() <= absl::ZeroDuration()) {
    AnswerLinkEnded(*exchange);
  } else {
    Caller caller = {
        .address = exchange->request.address, .via = "web", .vouched = true, .peer = exchange->request.peer};
    return TaskRequest{link->signer, std::move(caller), exchange, noun, link->content.task.ToString(), link->content};
  }
  return std::nullopt;
}

void AwaitTask(TaskRequest request, OnTaskFound found) {
  std::make_shared<WaitOverHttp>(std::move(request), std::move(found))->Start();
}

}  // namespace penstock::broker::web

#include "broker/web/output/event_streams.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "broker/api/access/guard.h"
#include "broker/api/uids/uid.h"
#include "broker/web/connect_error.h"
#include "broker/web/output/events.h"
#include "broker/web/resources.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker::web {
namespace {

// Well below the idle timeouts of common proxies.
constexpr absl::Duration kHeartbeatInterval = absl::Seconds(15);
// No blank line follows `retry` or a comment, because some clients would then forget the last event ID.
constexpr char kRetrySoon[] = "retry: 1000\n";
constexpr char kRetryLater[] = "retry: 5000\n";
constexpr char kHeartbeat[] = ":\n";

absl::Status LinkExpiredError() { return absl::PermissionDeniedError("this link has expired"); }

bool IsTransient(const absl::Status& status) {
  return absl::IsUnavailable(status) || absl::IsResourceExhausted(status) || absl::IsDeadlineExceeded(status) ||
         absl::IsCancelled(status);
}

// The holder of a link learns nothing about the broker.
absl::Status WithoutDetails(const absl::Status& status) {
  if (absl::IsOutOfRange(status) || status == LinkExpiredError()) return status;
  return {status.code(),
          IsTransient(status) ? "this stream is temporarily unavailable" : "this stream is no longer available"};
}

void SetEventHeaders(Exchange& exchange) {
  exchange.SetHeader("Content-Type", "text/event-stream");
  // Proxies must neither compress nor buffer the events.
  exchange.SetHeader("Cache-Control", "no-store, no-transform");
  exchange.SetHeader("X-Accel-Buffering", "no");
}

std::string RetryNotice(const absl::Status& status) {
  return fmt::format("{}: {}\n", absl::IsResourceExhausted(status) ? kRetryLater : kRetrySoon,
                     ConnectStatus(status).Json());
}

// EventSource reconnects only after status 200.
void RejectReader(Exchange& exchange, const absl::Status& status) {
  if (!IsTransient(status)) return AnswerError(exchange, status, status == LinkExpiredError() ? 410 : 0);
  SetEventHeaders(exchange);
  exchange.SetHeader("Connection", "close");
  exchange.Answer(200, RetryNotice(status));
}

absl::StatusOr<uint64_t> RequestedPosition(const HttpRequest& request) {
  std::string_view name = "Last-Event-ID";
  std::string_view text = request.Header("last-event-id");
  if (text.empty()) {
    const auto found = request.query.find("after");
    if (found == request.query.end()) return uint64_t{0};
    name = found->first;
    text = found->second;
    if (request.query.count("after") > 1)
      return InvalidField(name, "appears more than once in the URL; give one value");
  }
  uint64_t position = 0;
  if (absl::SimpleAtoi(ToAbsl(text), &position)) return position;
  return InvalidField(name, "expected the position of an entry, such as 5");
}

// A StreamOutput call on behalf of an HTTP request.
class EventStream final : public OutStream {
 public:
  EventStream(std::shared_ptr<Exchange> exchange, const std::optional<VerifiedLink>& link)
      : exchange_(std::move(exchange)), link_(link) {}

 private:
  void Write(std::unique_ptr<google::protobuf::Message> message) override {
    const std::shared_ptr<const google::protobuf::Message> response = std::move(message);
    const bool posted = exchange_->Post(
        [this, self = shared_from_this(), response] { Send(static_cast<const v1::StreamOutputResponse&>(*response)); });
    if (!posted) Written(false);
  }

  void Close(const absl::Status& status) override {
    exchange_->Post([this, self = shared_from_this(), status] { Finish(status); });
  }

  // The rest runs on the web server's thread.

  absl::Status CheckLink(const v1::StreamOutputResponse& response) const {
    if (!link_) return absl::OkStatus();
    const ReadingTime time = link_->signer->context.ReadingNow();
    if (time.now >= link_->content.end) return LinkExpiredError();
    if (!response.has_create_time()) return absl::OkStatus();
    const Time created = google::protobuf::util::TimeUtil::TimestampToMicroseconds(response.create_time());
    return created - time.wall_offset > link_->content.made ? absl::NotFoundError("") : absl::OkStatus();
  }

  void Send(const v1::StreamOutputResponse& response) {
    if (const absl::Status status = CheckLink(response); !status.ok()) {
      Finish(status);
      return Written(false);
    }
    std::string events = FormatEvents(response, /*show_error=*/!link_);
    if (!std::exchange(begun_, true)) {
      SetEventHeaders(*exchange_);
      if (exchange_->request.method == "HEAD") {
        exchange_->Answer(200, "");
        return Written(false);
      }
      events.insert(0, kRetrySoon);
      ScheduleHeartbeat();
    }
    sending_ = true;
    sent_outcome_ = response.has_task();
    exchange_->Write(std::move(events), [this, self = shared_from_this()](bool ok) {
      sending_ = false;
      Written(ok);
    });
  }

  absl::Duration TimeLeft() const { return link_ ? link_->TimeLeft() : absl::InfiniteDuration(); }

  void ScheduleHeartbeat() {
    exchange_->After(std::min(kHeartbeatInterval, TimeLeft()), [this, self = shared_from_this()] {
      if (TimeLeft() <= absl::ZeroDuration()) return End(LinkExpiredError());
      if (!sending_) exchange_->Write(kHeartbeat, [](bool) {});
      ScheduleHeartbeat();
    });
  }

  // The exchange ignores all calls but the first.
  void Finish(const absl::Status& status) {
    if (status.ok() || sent_outcome_) return exchange_->WriteLast("");
    const absl::Status shown = link_ ? WithoutDetails(status) : status;
    if (!std::exchange(begun_, true)) return RejectReader(*exchange_, shown);
    exchange_->WriteLast(IsTransient(shown) ? RetryNotice(shown) : FormatFailure(shown));
  }

  const std::shared_ptr<Exchange> exchange_;
  const std::optional<VerifiedLink> link_;
  bool begun_ = false;
  bool sending_ = false;
  bool sent_outcome_ = false;
};

}  // namespace

void EventStreams::ServeTask(std::string_view task_id, Caller caller, const std::shared_ptr<Exchange>& exchange) {
  if (IsRead(*exchange)) Start(task_id, std::move(caller), std::nullopt, exchange);
}

void EventStreams::ServeLink(std::string_view token, const std::shared_ptr<Exchange>& exchange) {
  const HttpRequest& request = exchange->request;
  exchange->SetHeader("Access-Control-Allow-Origin", "*");
  exchange->SetHeader("X-Robots-Tag", "noindex");
  if (request.method == "OPTIONS") {
    exchange->SetHeader("Access-Control-Allow-Headers", "*");
    exchange->SetHeader("Access-Control-Max-Age", "7200");
    return exchange->Answer(204, "");
  }
  if (!IsRead(*exchange)) return;
  const absl::StatusOr<VerifiedLink> link = VerifyLink(api_, kStreamLink, token);
  if (!link.ok()) return RejectReader(*exchange, link.status());
  if (link->TimeLeft() <= absl::ZeroDuration()) return RejectReader(*exchange, LinkExpiredError());
  Start(link->content.task.ToString(),
        {.address = request.address, .via = "web", .vouched = true, .peer = request.peer}, *link, exchange);
}

void EventStreams::Start(std::string_view task_id, Caller caller, const std::optional<VerifiedLink>& link,
                         const std::shared_ptr<Exchange>& exchange) {
  // This status stops an EventSource that its page has not closed.
  if (exchange->request.Header("last-event-id") == kFinalEventId) return exchange->Answer(204, "");
  const absl::StatusOr<TaskId> task = CheckTaskId(FieldPath("task_id"), task_id);
  if (!task.ok() && uids::ParseUid(task_id).empty()) return RejectReader(*exchange, task.status());
  const absl::StatusOr<uint64_t> after = RequestedPosition(exchange->request);
  if (!after.ok()) return RejectReader(*exchange, after.status());
  if (static_cast<size_t>(seat_.use_count()) > max_readers_) {
    if (ElapsedNow() >= next_warning_) {
      next_warning_ = ElapsedNow() + absl::Minutes(1);
      LogFor("web").warn(
          "too many readers of output streams, so new ones must wait; raise limits.web_connections readers={}",
          max_readers_);
    }
    return RejectReader(*exchange, absl::ResourceExhaustedError("too many readers; retry later"));
  }
  exchange->reservation = seat_;
  const auto request = std::make_shared<v1::StreamOutputRequest>();
  request->set_task_id(std::string(task_id));
  request->set_after_position(*after);
  const auto stream = std::make_shared<EventStream>(exchange, link);
  exchange->OnGone([stream] { stream->End(CallerIsGone()); });
  Open(MethodFor(*request), api_, request, std::move(caller), stream);
}

}  // namespace penstock::broker::web

#include "broker/web/files/retried_call.h"

#include <algorithm>
#include <string>
#include <utility>

#include "broker/api/access/guard.h"
#include "common/clock.h"
#include "common/status_details.h"

namespace penstock::broker::web::files {
namespace {

using google::protobuf::Message;

constexpr absl::Duration kAttemptTimeout = absl::Seconds(30);
// From the first failure. It is below the default timeouts of common proxies.
constexpr absl::Duration kRetryPeriod = absl::Seconds(30);
constexpr absl::Duration kFirstRetryPause = absl::Milliseconds(25);
constexpr absl::Duration kLongestRetryPause = absl::Milliseconds(400);

// Owns itself during each attempt.
class RetriedCall final : public Call, public std::enable_shared_from_this<RetriedCall> {
 public:
  RetriedCall(Api& api, Caller caller, std::shared_ptr<Exchange> exchange, std::shared_ptr<const Message> request,
              std::shared_ptr<Message> response, CallDone done)
      : api_(api),
        caller_(std::move(caller)),
        exchange_(std::move(exchange)),
        request_(std::move(request)),
        response_(std::move(response)),
        done_(std::move(done)) {}

  void Attempt() {
    self_ = shared_from_this();
    response_->Clear();
    Run(MethodFor(*request_), api_, *request_, response_.get(), *this);
  }

  Caller caller() const override { return caller_; }
  bool has_conditions() const override { return caller_.read_only || caller_.dashboard; }
  absl::Duration Patience() const override { return kAttemptTimeout; }
  bool IsGone() const override { return false; }
  ResponseSlot* response_slot() override { return &slot_; }
  void WakeAfter(absl::Duration, std::function<void()>) override {}
  void End(const absl::Status& status) override {
    const std::shared_ptr<RetriedCall> self = std::move(self_);
    exchange_->Post([self, status] { self->OnAttemptEnded(status); });
  }

 private:
  bool IsRetryable(const absl::Status& status) const {
    if (absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status)) return api_.cluster != nullptr;
    // A full disk or a quota has deleted the upload.
    const std::string limit = LimitOf(status);
    return absl::IsResourceExhausted(status) && (limit.starts_with("limits.mailbox") || limit == "limits.reads");
  }

  void OnAttemptEnded(const absl::Status& status) {
    if (status.ok()) return done_(status, std::move(slot_.reservation));
    retry_end_ = std::min(retry_end_, ElapsedNow() + kRetryPeriod);
    if (!IsRetryable(status) || ElapsedNow() >= retry_end_) return done_(status, nullptr);
    exchange_->After(RetryAfterOf(status).value_or(pause_), [self = shared_from_this()] { self->Attempt(); });
    pause_ = std::min(2 * pause_, kLongestRetryPause);
  }

  Api& api_;
  const Caller caller_;
  const std::shared_ptr<Exchange> exchange_;
  const std::shared_ptr<const Message> request_;
  const std::shared_ptr<Message> response_;
  const CallDone done_;
  std::shared_ptr<RetriedCall> self_;
  ResponseSlot slot_;
  absl::Duration pause_ = kFirstRetryPause;
  absl::Duration retry_end_ = absl::InfiniteDuration();
};

}  // namespace

void CallWithRetries(Api& api, Caller caller, std::shared_ptr<Exchange> exchange,
                     std::shared_ptr<const Message> request, std::shared_ptr<Message> response, CallDone done) {
  std::make_shared<RetriedCall>(api, std::move(caller), std::move(exchange), std::move(request), std::move(response),
                                std::move(done))
      ->Attempt();
}

}  // namespace penstock::broker::web::files

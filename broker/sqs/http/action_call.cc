#include "broker/sqs/http/action_call.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <string_view>
#include <utility>

#include "broker/api/access/guard.h"
#include "common/clock.h"
#include "common/protobuf_compat.h"
#include "common/status_details.h"
#include "penstock/internal/v1/sqs.pb.h"

namespace penstock::broker::sqs {
namespace {

using google::protobuf::Message;

constexpr absl::Duration kRetryPauseMin = absl::Milliseconds(25);
constexpr absl::Duration kRetryPauseMax = absl::Milliseconds(400);
constexpr int64_t kPollSecondsMax = 20;
// How long a leader may take to commit, beyond the failover timeout and the poll's wait.
constexpr absl::Duration kCommitAllowance = absl::Seconds(15);
// A second run would fail or do more, so these are retried only if the first certainly had no effect.
constexpr std::string_view kNotIdempotent[] = {"AddPermission", "CancelMessageMoveTask", "DeleteQueue",
                                               "PurgeQueue",    "RemovePermission",      "StartMessageMoveTask"};

// Call's methods may run on any thread. Everything else runs on the port's thread.
class ActionCall final : public Call, public std::enable_shared_from_this<ActionCall> {
 public:
  ActionCall(const CallEnvironment& environment, const Method& action, std::unique_ptr<Message> request,
             Caller its_caller, Responder responder)
      : environment_(environment),
        action_(action),
        request_(std::move(request)),
        result_(action.response->New()),
        caller_(std::move(its_caller)),
        responder_(std::move(responder)) {}

  void Start() {
    exchange().Defer([self = shared_from_this()] { self->Attempt(); });
    if (environment_.api.cluster == nullptr) return;
    // A leader without a quorum may neither commit nor fail.
    const absl::Duration wait = absl::Seconds(action_.long_poll ? kPollSecondsMax : 0);
    exchange().After(environment_.failover_timeout + wait + kCommitAllowance, [self = shared_from_this()] {
      self->responder_.Fail(absl::UnavailableError("The cluster did not respond in time. The outcome is unknown."));
      self->Abandon();
    });
    if (const auto* receive = MessageAs<sqs_api::ReceiveMessageRequest>(request_.get())) {
      poll_end_ = ElapsedNow() + absl::Seconds(receive->wait_time_seconds());
    }
  }

  Caller caller() const override { return caller_; }
  absl::Duration Patience() const override { return absl::InfiniteDuration(); }
  bool IsGone() const override { return gone_ || (action_.long_poll && exchange().HasDisconnected()); }
  ResponseSlot* response_slot() override { return &slot_; }
  void WakeAfter(absl::Duration time, std::function<void()> wake) override {
    exchange().Post([self = shared_from_this(), time, wake = std::move(wake)] {
      if (self->gone_) return wake();
      self->wake_ = wake;
      self->exchange().After(time, wake);
      self->WatchConnection();
    });
  }
  void End(const absl::Status& status) override {
    const std::shared_ptr<ActionCall> self = std::move(running_);
    exchange().Post([self, status] { self->OnAttemptEnded(status); });
  }

 private:
  Exchange& exchange() const { return *responder_.exchange; }

  void Attempt() {
    running_ = shared_from_this();
    Run(action_, environment_.api, *request_, result_.get(), *this);
  }

  void WatchConnection() {
    if (!std::exchange(watching_, true)) exchange().OnGone([self = shared_from_this()] { self->Abandon(); });
  }

  void Abandon() {
    gone_ = true;
    if (wake_ != nullptr) std::exchange(wake_, nullptr)();
  }

  void OnAttemptEnded(const absl::Status& status) {
    wake_ = nullptr;
    exchange().reservation = std::move(slot_.reservation);
    // Any messages in the result stay hidden, because the SDK's retry may already have received the same ones.
    if (gone_) return;
    if (status.ok()) return responder_.Succeed(*result_);
    if (IsGone()) return WatchConnection();  // closes it without counting an error
    if (!IsRetryable(status)) return responder_.Fail(status);
    retry_end_ = std::min(retry_end_, ElapsedNow() + environment_.failover_timeout);
    if (ElapsedNow() >= retry_end_) return responder_.Fail(status);
    WatchConnection();
    exchange().After(pause_, [self = shared_from_this()] { self->Retry(); });
    pause_ = std::min(2 * pause_, kRetryPauseMax);
  }

  bool IsRetryable(const absl::Status& status) const {
    if (environment_.api.cluster == nullptr || environment_.stopping || !absl::IsUnavailable(status)) return false;
    return LeaderOf(status) || std::count(std::begin(kNotIdempotent), std::end(kNotIdempotent), exchange().route) == 0;
  }

  void Retry() {
    if (gone_) return;
    // A poll that started over could outlast the SDK's timeout. The leader rejects a wait that is out of range.
    auto* const receive = MessageAs<sqs_api::ReceiveMessageRequest>(request_.get());
    if (receive != nullptr && receive->wait_time_seconds() >= 0 && receive->wait_time_seconds() <= kPollSecondsMax) {
      const absl::Duration left = absl::Ceil(poll_end_ - ElapsedNow(), absl::Seconds(1));
      receive->set_wait_time_seconds(std::max<int64_t>(absl::ToInt64Seconds(left), 0));
    }
    result_->Clear();
    Attempt();
  }

  const CallEnvironment& environment_;
  const Method& action_;
  const std::unique_ptr<Message> request_;
  const std::unique_ptr<Message> result_;
  const Caller caller_;
  const Responder responder_;
  std::shared_ptr<ActionCall> running_;  // from Attempt until End
  ResponseSlot slot_;
  std::atomic<bool> gone_ = false;

  std::function<void()> wake_;
  bool watching_ = false;
  absl::Duration pause_ = kRetryPauseMin;
  absl::Duration retry_end_ = absl::InfiniteDuration();
  absl::Duration poll_end_;
};

}  // namespace

void StartAction(const CallEnvironment& environment, const Method& action, std::unique_ptr<Message> request,
                 Caller caller, Responder responder) {
  std::make_shared<ActionCall>(environment, action, std::move(request), std::move(caller), std::move(responder))
      ->Start();
}

}  // namespace penstock::broker::sqs

#include "common/grpc/token_function.h"

#include <unistd.h>

#include <algorithm>
#include <exception>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "common/clock.h"
#include "common/grpc/grpc_time.h"
#include "common/grpc/status_grpc.h"
#include "common/grpc/token.h"
#include "common/logging.h"
#include "common/mutex.h"
#include "common/text.h"
#include "google/protobuf/struct.pb.h"
#include "google/protobuf/util/json_util.h"
#include "grpcpp/client_context.h"

namespace penstock {
namespace {

// The function is invoked at most once per interval.
constexpr absl::Duration kTokenInterval = absl::Seconds(1);
constexpr absl::Duration kTokenTimeout = absl::Seconds(30);
constexpr absl::Duration kAssumedTokenLifetime = absl::Minutes(1);
// A token is not sent this close to its expiry, because the call takes time and clocks differ.
constexpr absl::Duration kTokenMargin = absl::Seconds(10);
// Between background attempts when no valid token is left.
constexpr absl::Duration kTokenRetryDelay = absl::Seconds(10);

// The time until a JWT expires. If this clock says that it has expired, the broker decides.
absl::Duration TokenLifetime(const std::string& token) {
  const std::vector<std::string> parts = absl::StrSplit(token, '.');
  std::string payload;
  google::protobuf::Struct claims;
  if (parts.size() != 3 || !absl::WebSafeBase64Unescape(parts[1], &payload) ||
      !google::protobuf::util::JsonStringToMessage(payload, &claims).ok()) {
    return kAssumedTokenLifetime;
  }
  const auto time_of = [&claims](const char* name) {
    return absl::UnixEpoch() + absl::Seconds((*claims.mutable_fields())[name].number_value());
  };
  // `iat` corrects a local clock that is behind.
  const absl::Duration lifetime = time_of("exp") - std::max(WallNow(), time_of("iat"));
  return lifetime > absl::ZeroDuration() ? lifetime : kAssumedTokenLifetime;
}

void LogRenewalFailure(const absl::Status& failure) {
  LogFor("client").warn("{}; retrying in the background", ToStd(failure.message()));
}

absl::Status TokenFunctionError(std::string_view cause) {
  return absl::UnauthenticatedError("the token function failed: " + std::string(cause));
}

absl::StatusOr<std::string> InvokeTokenFunction(const AccessToken::Function& function) {
  try {
    absl::StatusOr<std::string> token = function();
    if (token.ok()) token = ParseToken(*token);
    if (token.ok()) return token;
    return TokenFunctionError(ToStd(token.status().message()));
  } catch (const std::exception& error) {
    return TokenFunctionError(error.what());
  } catch (...) {
    return TokenFunctionError("it threw an exception");
  }
}

}  // namespace

// One thread invokes the function. Another releases the held calls, so that their deadlines apply meanwhile, and starts
// renewals while a worker's stream is open.
class TokenFunction::State : public std::enable_shared_from_this<State> {
 public:
  // Guarded by the state's mutex. It lives as long as its call, which cannot end before it is released.
  struct Waiter {
    grpc::ClientContext* context = nullptr;
    grpc::experimental::InterceptorBatchMethods* batch = nullptr;
    absl::Duration deadline;
    bool is_session = false;
    bool cancelled = false;
    bool reused = false;  // the function may have a newer token by now
    std::optional<absl::StatusOr<std::string>> token;
  };

  explicit State(AccessToken::Function function) : function_(std::move(function)) {}

  // Releases the call at once if there is a valid token.
  void Hold(Waiter& waiter) {
    {
      MutexLock lock(mu_);
      const absl::Duration now = ElapsedNow();
      const bool usable = now < usable_until_;
      if (!usable || now >= renew_at_) StartInvocation(/*background=*/usable);
      if (usable) {
        waiter.token = token_;
        waiter.reused = now - received_at_ >= kTokenInterval;
      }
      if (waiter.is_session) sessions_.push_back(&waiter);
      if ((!usable || waiter.is_session) && !supervising_) supervising_ = StartThread(&State::Supervise);
      if (!usable && invoking_ && supervising_) {
        waiters_.push_back(&waiter);
        changed_.SignalAll();
        return;
      }
      if (!usable) waiter.token = absl::UnavailableError("cannot start a thread for the token function");
    }
    Release(waiter);
  }

  void Cancel(Waiter& waiter) {
    MutexLock lock(mu_);
    waiter.cancelled = true;
    changed_.SignalAll();
  }

  // Corrects the status of a call that had no token, or one that the broker has rejected.
  void Finish(const Waiter& waiter, grpc::Status& status) {
    MutexLock lock(mu_);
    if (!waiter.token) return;
    if (!waiter.token->ok()) {
      status = ToGrpc(waiter.token->status());
    } else if (status.error_code() == grpc::StatusCode::UNAUTHENTICATED) {
      if (**waiter.token == token_) usable_until_ = std::min(usable_until_, received_at_ + kTokenInterval);
      if (!waiter.reused) return;
      // The caller then retries, as after a disconnect.
      status = grpc::Status(grpc::StatusCode::UNAVAILABLE,
                            "the cached token was rejected and is being renewed: " + status.error_message());
    }
  }

  void EndSession(const Waiter& waiter) {
    MutexLock lock(mu_);
    std::erase(sessions_, &waiter);
    changed_.SignalAll();
  }

  void Close() {
    if (getpid() != process_) return;  // a forked child lacks the threads
    MutexLock lock(mu_);
    closed_ = true;
    while (invoking_) changed_.Wait(mu_);
  }

 private:
  bool StartThread(void (State::*body)()) {
    try {
      std::thread(body, shared_from_this()).detach();
      return true;
    } catch (const std::system_error& error) {
      LogFor("client").error("cannot start a thread for the token function: {}", error.what());
      return false;
    }
  }

  void StartInvocation(bool background) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    if (invoking_ || closed_) return;
    const absl::Duration now = ElapsedNow();
    renew_at_ = now + kTokenRetryDelay;
    overdue_at_ = now + kTokenTimeout;
    background_ = background;
    invoking_ = StartThread(&State::Invoke);
  }

  void Invoke() {
    {
      MutexLock lock(mu_);
      const absl::Duration start = failed_at_ + kTokenInterval;
      while (ElapsedNow() < start) changed_.WaitFor(mu_, start - ElapsedNow());
    }
    const absl::StatusOr<std::string> token = InvokeTokenFunction(function_);
    const absl::Duration lifetime = token.ok() ? TokenLifetime(*token) : absl::ZeroDuration();
    MutexLock lock(mu_);
    const absl::Duration now = ElapsedNow();
    if (token.ok()) {
      token_ = *token;
      received_at_ = now;
      renew_at_ = now + std::max(lifetime / 2, kTokenInterval);
      usable_until_ = now + std::max(lifetime - std::min(lifetime / 10, kTokenMargin), kTokenInterval);
      logged_ = absl::OkStatus();
    } else {
      failed_at_ = now;
      renew_at_ = now + (now < usable_until_ ? std::max((usable_until_ - now) / 2, kTokenInterval) : kTokenRetryDelay);
    }
    Deliver(token);
    invoking_ = false;
    changed_.SignalAll();
  }

  void Deliver(const absl::StatusOr<std::string>& token) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    for (Waiter* waiter : waiters_) {
      if (!waiter->token) waiter->token = token;
    }
    if (!token.ok() && background_ && std::exchange(logged_, token.status()) != token.status()) {
      LogRenewalFailure(token.status());
    }
  }

  void Supervise() {
    for (std::vector<Waiter*> due = AwaitDue(); !due.empty(); due = AwaitDue()) {
      for (Waiter* waiter : due) Release(*waiter);
    }
  }

  // Empty: no call waits, and no session is open.
  std::vector<Waiter*> AwaitDue() {
    MutexLock lock(mu_);
    while (!waiters_.empty() || !sessions_.empty()) {
      const absl::Duration now = ElapsedNow();
      // A reconnect that waits for the function may outlast the session's grace.
      if (!sessions_.empty() && now >= renew_at_) StartInvocation(/*background=*/true);
      if (invoking_ && now >= overdue_at_) {
        Deliver(TokenFunctionError("it did not return within " + absl::FormatDuration(kTokenTimeout)));
      }
      absl::Duration next = now + kTokenInterval;
      std::vector<Waiter*> due;
      for (Waiter* waiter : waiters_) {
        if (!waiter->token && waiter->deadline <= now) {
          waiter->token = absl::DeadlineExceededError("the token function did not return in time");
        }
        if (!waiter->token && waiter->cancelled) waiter->token = absl::CancelledError("no token was available yet");
        if (waiter->token) due.push_back(waiter);
        next = std::min(next, waiter->deadline);
      }
      std::erase_if(waiters_, [](const Waiter* waiter) { return waiter->token.has_value(); });
      if (!due.empty()) return due;
      changed_.WaitFor(mu_, next - now);
    }
    supervising_ = false;
    return {};
  }

  // Without the mutex, because gRPC calls the interceptor again.
  static void Release(const Waiter& waiter) {
    if (const absl::StatusOr<std::string>& token = *waiter.token; token.ok()) {
      waiter.batch->GetSendInitialMetadata()->emplace("authorization", "Bearer " + *token);
    } else {
      waiter.context->TryCancel();  // so that nothing is sent
    }
    waiter.batch->Proceed();
  }

  const AccessToken::Function function_;
  const pid_t process_ = getpid();
  Mutex mu_;
  CondVar changed_;
  std::string token_ ABSL_GUARDED_BY(mu_);
  absl::Duration received_at_ ABSL_GUARDED_BY(mu_) = -absl::InfiniteDuration();
  absl::Duration renew_at_ ABSL_GUARDED_BY(mu_) = absl::InfiniteDuration();
  absl::Duration usable_until_ ABSL_GUARDED_BY(mu_) = -absl::InfiniteDuration();
  absl::Duration failed_at_ ABSL_GUARDED_BY(mu_) = -absl::InfiniteDuration();
  absl::Duration overdue_at_ ABSL_GUARDED_BY(mu_);  // of the invocation in progress
  absl::Status logged_ ABSL_GUARDED_BY(mu_);
  std::vector<Waiter*> waiters_ ABSL_GUARDED_BY(mu_);
  std::vector<const Waiter*> sessions_ ABSL_GUARDED_BY(mu_);
  bool invoking_ ABSL_GUARDED_BY(mu_) = false;
  bool background_ ABSL_GUARDED_BY(mu_) = false;  // the invocation was not started for a waiting call
  bool supervising_ ABSL_GUARDED_BY(mu_) = false;
  bool closed_ ABSL_GUARDED_BY(mu_) = false;
};

class TokenFunction::HeldCall final : public grpc::experimental::Interceptor {
 public:
  HeldCall(std::shared_ptr<State> state, grpc::experimental::ClientRpcInfo& call) : state_(std::move(state)) {
    waiter_.context = call.client_context();
    waiter_.deadline = ElapsedNow() + TimeUntil(waiter_.context->raw_deadline());
    waiter_.is_session = std::string_view(call.method()).ends_with(".WorkerService/Work");
  }
  ~HeldCall() override {
    if (waiter_.is_session) state_->EndSession(waiter_);
  }
  HeldCall(const HeldCall&) = delete;
  HeldCall& operator=(const HeldCall&) = delete;

  void Intercept(grpc::experimental::InterceptorBatchMethods* batch) override {
    using Hook = grpc::experimental::InterceptionHookPoints;
    if (batch->QueryInterceptionHookPoint(Hook::PRE_SEND_INITIAL_METADATA)) {
      waiter_.batch = batch;
      // The request may be destroyed once an asynchronous call has started.
      if (batch->QueryInterceptionHookPoint(Hook::PRE_SEND_MESSAGE)) batch->GetSerializedSendMessage();
      const std::shared_ptr<State> state = state_;  // the call may end before Hold returns
      return state->Hold(waiter_);
    }
    if (batch->QueryInterceptionHookPoint(Hook::PRE_SEND_CANCEL)) state_->Cancel(waiter_);
    if (batch->QueryInterceptionHookPoint(Hook::POST_RECV_STATUS)) state_->Finish(waiter_, *batch->GetRecvStatus());
    batch->Proceed();
  }

 private:
  const std::shared_ptr<State> state_;
  State::Waiter waiter_;
};

TokenFunction::TokenFunction(AccessToken::Function function) : state_(std::make_shared<State>(std::move(function))) {}

TokenFunction::~TokenFunction() { state_->Close(); }

grpc::experimental::Interceptor* TokenFunction::Authorize(grpc::experimental::ClientRpcInfo& call) {
  return new HeldCall(state_, call);
}

}  // namespace penstock

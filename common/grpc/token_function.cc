#include "common/grpc/token_function.h"

#include <unistd.h>

#include <algorithm>
#include <exception>
#include <optional>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "common/clock.h"
#include "common/grpc/grpc_time.h"
#include "common/grpc/status_grpc.h"
#include "common/grpc/token.h"
#include "common/mutex.h"
#include "common/text.h"
#include "grpcpp/client_context.h"

namespace penstock {
namespace {

constexpr absl::Duration kTokenReuse = absl::Seconds(1);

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

// One thread invokes the function. Another releases the held calls, so that their deadlines apply meanwhile.
class TokenFunction::State : public std::enable_shared_from_this<State> {
 public:
  // Guarded by the state's mutex. It lives as long as its call, which cannot end before it is released.
  struct Waiter {
    grpc::ClientContext* context = nullptr;
    grpc::experimental::InterceptorBatchMethods* batch = nullptr;
    absl::Duration deadline;
    bool cancelled = false;
    std::optional<absl::StatusOr<std::string>> token;
  };

  explicit State(AccessToken::Function function) : function_(std::move(function)) {}

  std::optional<std::string> RecentToken() {
    MutexLock lock(mu_);
    if (ElapsedNow() - received_at_ >= kTokenReuse) return std::nullopt;
    return token_;
  }

  void Hold(Waiter& waiter) {
    {
      MutexLock lock(mu_);
      try {
        if (!invoking_) std::thread([self = shared_from_this()] { self->Invoke(); }).detach();
        invoking_ = true;
        if (!releasing_) std::thread([self = shared_from_this()] { self->ReleaseAll(); }).detach();
        releasing_ = true;
        waiters_.push_back(&waiter);
        changed_.SignalAll();
        return;
      } catch (const std::system_error& error) {
        waiter.token = absl::UnavailableError(std::string("cannot start the token function: ") + error.what());
      }
    }
    Release(waiter);
  }

  void Cancel(Waiter& waiter) {
    MutexLock lock(mu_);
    waiter.cancelled = true;
    changed_.SignalAll();
  }

  absl::Status ErrorOf(const Waiter& waiter) {
    MutexLock lock(mu_);
    return waiter.token ? waiter.token->status() : absl::OkStatus();
  }

  void AwaitInvocation() {
    if (getpid() != process_) return;  // a forked child lacks the thread
    MutexLock lock(mu_);
    while (invoking_) changed_.Wait(mu_);
  }

 private:
  void Invoke() {
    const absl::StatusOr<std::string> token = InvokeTokenFunction(function_);
    MutexLock lock(mu_);
    if (token.ok()) {
      token_ = *token;
      received_at_ = ElapsedNow();
    }
    for (Waiter* waiter : waiters_) {
      if (!waiter->token) waiter->token = token;
    }
    invoking_ = false;
    changed_.SignalAll();
  }

  void ReleaseAll() {
    for (std::vector<Waiter*> due = AwaitDue(); !due.empty(); due = AwaitDue()) {
      for (Waiter* waiter : due) Release(*waiter);
    }
  }

  // Empty: no call waits.
  std::vector<Waiter*> AwaitDue() {
    MutexLock lock(mu_);
    while (!waiters_.empty()) {
      const absl::Duration now = ElapsedNow();
      absl::Duration next = now + absl::Hours(1);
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
    releasing_ = false;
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
  std::vector<Waiter*> waiters_ ABSL_GUARDED_BY(mu_);
  bool invoking_ ABSL_GUARDED_BY(mu_) = false;
  bool releasing_ ABSL_GUARDED_BY(mu_) = false;
};

class TokenFunction::HeldCall final : public grpc::experimental::Interceptor {
 public:
  HeldCall(std::shared_ptr<State> state, grpc::ClientContext* context) : state_(std::move(state)) {
    waiter_.context = context;
    waiter_.deadline = ElapsedNow() + TimeUntil(context->raw_deadline());
  }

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
    if (batch->QueryInterceptionHookPoint(Hook::POST_RECV_STATUS)) {
      if (const absl::Status error = state_->ErrorOf(waiter_); !error.ok()) *batch->GetRecvStatus() = ToGrpc(error);
    }
    batch->Proceed();
  }

 private:
  const std::shared_ptr<State> state_;
  State::Waiter waiter_;
};

TokenFunction::TokenFunction(AccessToken::Function function) : state_(std::make_shared<State>(std::move(function))) {}

TokenFunction::~TokenFunction() { state_->AwaitInvocation(); }

grpc::experimental::Interceptor* TokenFunction::Authorize(grpc::experimental::ClientRpcInfo& call) {
  // A stream may begin because the last one was ended for its token.
  if (call.type() == grpc::experimental::ClientRpcInfo::Type::UNARY) {
    if (const std::optional<std::string> token = state_->RecentToken()) {
      call.client_context()->AddMetadata("authorization", "Bearer " + *token);
      return nullptr;
    }
  }
  return new HeldCall(state_, call.client_context());
}

}  // namespace penstock

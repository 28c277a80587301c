#include "client/grpc_calls.h"

#include <algorithm>
#include <utility>

#include "absl/time/clock.h"
#include "client/call_status.h"
#include "client/callback_scope.h"
#include "common/clock.h"
#include "common/grpc_time.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock {

GrpcCalls::GrpcCalls(const ClientOptions& options, std::shared_ptr<ChannelMaker> channels,
                     const std::shared_ptr<grpc::Channel>& channel)
    : options_(options),
      channels_(std::move(channels)),
      channel_(channel),
      stubs_(channel, channel, channel, channel, channel) {}

absl::Status GrpcCalls::Call(absl::FunctionRef<grpc::Status(grpc::ClientContext*)> rpc, IfAway if_away) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  const absl::Duration deadline = ElapsedNow() + options_.timeout;
  {
    MutexLock lock(mu_);
    budget_.OnCall();
  }
  const bool fail_fast = options_.when_unavailable == WhenUnavailable::kFailFast;
  absl::Status status;
  for (int failures = 1;; ++failures) {
    if (!fail_fast) RETURN_IF_ERROR(AwaitConnection(deadline));
    grpc::ClientContext context;
    context.set_deadline(GrpcDeadline(deadline - ElapsedNow()));
    context.set_wait_for_ready(!fail_fast);
    const bool was_refused = IsRefusedForNow(status);
    status = CallStatus(rpc(&context));
    const bool refused = IsRefusedForNow(status);
    if (was_refused && !refused) {
      MutexLock lock(mu_);
      budget_.OnTaken();
    }
    const absl::Duration pause = RetryPause(options_, failures, status);
    if (refused) {
      // Nothing was done, so that it may be made again whatever it is; but not too often.
      if (fail_fast || !PauseBeforeRepetition(pause, deadline)) return status;
      continue;
    }
    if (!absl::IsUnavailable(status)) return status;
    const absl::Status away = Annotate(Explain(status, deadline), "broker at " + options_.broker);
    if (fail_fast || if_away == IfAway::kGiveUp) return away;
    if (ElapsedNow() + pause >= deadline) return absl::DeadlineExceededError(away.message());
    absl::SleepFor(pause);
  }
}

absl::Status GrpcCalls::Explain(const absl::Status& status, absl::Duration deadline) {
  return channels_->Explain(status, deadline - ElapsedNow()).value_or(status);
}

absl::Status GrpcCalls::AwaitConnection(absl::Duration deadline) {
  std::string why = "it does not answer";
  while (true) {
    const grpc_connectivity_state state = channel_->GetState(true);
    if (state == GRPC_CHANNEL_READY) return absl::OkStatus();
    if (state == GRPC_CHANNEL_TRANSIENT_FAILURE) {
      grpc::ClientContext context;
      context.set_deadline(GrpcDeadline(deadline - ElapsedNow()));
      v1::GetTaskResponse response;
      auto& tasks = std::get<v1::TaskService::Stub>(stubs_);
      const absl::Status status = CallStatus(tasks.GetTask(&context, v1::GetTaskRequest(), &response));
      if (absl::IsUnavailable(status)) why = ToStd(Explain(status, deadline).message());
    }
    const absl::Duration left = deadline - ElapsedNow();
    if (left <= absl::ZeroDuration()) {
      return absl::DeadlineExceededError(fmt::format("no connection to the broker at {}: {}", options_.broker, why));
    }
    // The cause may change, too.
    channel_->WaitForStateChange(state, GrpcDeadline(std::min(left, absl::Seconds(1))));
  }
}

bool GrpcCalls::PauseBeforeRepetition(absl::Duration pause, absl::Duration deadline) {
  while (ElapsedNow() + pause < deadline) {
    absl::SleepFor(pause);
    MutexLock lock(mu_);
    if (budget_.Take(ElapsedNow())) return true;
    pause = budget_.UntilNext();
  }
  return false;
}

}  // namespace penstock

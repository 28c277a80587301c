#include "client/grpc_calls.h"

#include <algorithm>
#include <utility>

#include "absl/time/clock.h"
#include "client/call_status.h"
#include "client/callback_scope.h"
#include "client/fork_guard.h"
#include "common/clock.h"
#include "common/grpc/grpc_time.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock {
namespace {

absl::Status Explained(const Way& way, const absl::Status& status, absl::Duration deadline) {
  return way.maker().Explain(status, deadline - ElapsedNow()).value_or(status);
}

}  // namespace

absl::Status GrpcCalls::Call(absl::FunctionRef<grpc::Status(Way&, grpc::ClientContext*)> rpc, IfAway if_away,
                             absl::Duration timeout) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  if (ForkGuard::InChild()) return ForkGuard::Error();
  const absl::Duration deadline = ElapsedNow() + (timeout > absl::ZeroDuration() ? timeout : options_.timeout);
  {
    MutexLock lock(mu_);
    budget_.OnCall();
  }
  const bool fail_fast = options_.when_unavailable == WhenUnavailable::kFailFast;
  absl::Status status;
  for (int failures = 1;; ++failures) {
    ASSIGN_OR_RETURN(const Route::Attempt attempt, fail_fast ? route_->Current() : AwaitConnection(deadline));
    const bool in_cluster = route_->in_cluster();
    bool is_sent = !in_cluster || attempt->AwaitAttempt(deadline - ElapsedNow());
    MonitoredContext context(attempt->monitor());
    context.set_deadline(GrpcDeadline(deadline - ElapsedNow()));
    context.set_wait_for_ready(!fail_fast && !in_cluster);
    const bool was_refused = IsRefusedForNow(status);
    const absl::Duration began = ElapsedNow();
    status = CheckProtocolOnce(*attempt.way, deadline, !fail_fast && !in_cluster);
    is_sent = is_sent && status.ok();
    if (status.ok()) status = CallStatus(rpc(*attempt.way, &context));
    if (absl::IsDeadlineExceeded(status)) attempt->OnTimeout(began);
    if (status.ok()) route_->OnResponse(attempt, context);
    const bool refused = IsRefusedForNow(status);
    if (was_refused && !refused) {
      MutexLock lock(mu_);
      budget_.OnTaken();
    }
    absl::Duration pause = RetryPause(options_, failures, status);
    if (refused) {
      // Nothing was done, so that it may be made again whatever it is; but not too often.
      if (fail_fast || !PauseBeforeRepetition(pause, deadline)) return status;
      continue;
    }
    if (!absl::IsUnavailable(status)) return status;
    const Route::Next next = route_->OnFailure(attempt, status);
    const absl::Status away = Annotate(Explained(*attempt.way, status, deadline), "broker at " + attempt->broker());
    const bool nothing_done = !is_sent || LeaderOf(status).has_value();
    if (nothing_done ? fail_fast && !next.untried : fail_fast || if_away == IfAway::kGiveUp) return away;
    pause = std::min(pause, next.pause_max);
    if (ElapsedNow() + pause >= deadline) return absl::DeadlineExceededError(away.message());
    absl::SleepFor(pause);
  }
}

absl::StatusOr<Route::Attempt> GrpcCalls::AwaitConnection(absl::Duration deadline) {
  std::string why = "no response";
  while (true) {
    const Route::Attempt attempt = route_->Current();
    const absl::Duration began = ElapsedNow();
    if (attempt->AwaitAttempt(deadline - began)) return attempt;
    if (attempt->moved()) continue;
    const grpc_connectivity_state state = attempt->channel().GetState(true);
    if (state == GRPC_CHANNEL_READY) return attempt;
    absl::Duration pause = absl::Seconds(1);  // the cause may change, too
    if (ElapsedNow() - began >= ConnectTimeout::kInitial * 0.9 && route_->in_cluster()) {
      // A call to learn the cause would wait through another timeout.
      pause = std::min(pause, route_->OnFailure(attempt, absl::UnavailableError(why)).pause_max);
    } else {
      MonitoredContext context(attempt->monitor());
      context.set_deadline(GrpcDeadline(deadline - ElapsedNow()));
      v1::GetTaskResponse response;
      const absl::Status status =
          CallStatus(attempt->stub<v1::TaskService::Stub>().GetTask(&context, v1::GetTaskRequest(), &response));
      if (absl::IsUnavailable(status)) {
        why = ToStd(Explained(*attempt.way, status, deadline).message());
        pause = std::min(pause, route_->OnFailure(attempt, status).pause_max);
      }
    }
    const absl::Duration left = deadline - ElapsedNow();
    if (left <= absl::ZeroDuration()) {
      return absl::DeadlineExceededError(fmt::format("no connection to the broker at {}: {}", options_.broker, why));
    }
    attempt->channel().WaitForStateChange(state, GrpcDeadline(std::min(left, pause)));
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

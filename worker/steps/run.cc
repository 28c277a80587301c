// TaskContext::Step.

#include <optional>
#include <thread>
#include <utility>

#include "client/proto_time.h"
#include "client/task_spec.h"
#include "client/workflow_spec.h"
#include "common/status.h"
#include "worker/output/writer.h"
#include "worker/steps/body.h"
#include "worker/steps/body_error.h"
#include "worker/steps/scheduler.h"
#include "worker/steps/step_call.h"
#include "worker/task_context.h"

namespace penstock {
namespace steps {
namespace {

using RunRecord = v1::ApplyStepRequest::Run;

// A body that honors its stop token has returned within this time.
constexpr absl::Duration kStopGrace = absl::Seconds(1);

// Requests a stop at a deadline, unless it is destroyed first. The body may refer to its caller's stack, so the step
// cannot end without it. A body that ignores the request counts as a stuck handler.
class StopTimer {
 public:
  StopTimer(StepCall& call, std::stop_source& source, absl::Duration deadline)
      : thread_([this, &call, &source, deadline] {
          if (!WaitUntil(deadline)) return;
          source.request_stop();
          if (!WaitUntil(ElapsedNow() + kStopGrace)) return;
          call.journal().connection.OnStuckBody(call.name(), true);
          while (WaitUntil(ElapsedNow() + absl::Hours(1))) {
          }
          call.journal().connection.OnStuckBody(call.name(), false);
        }) {}
  ~StopTimer() {
    {
      MutexLock lock(mu_);
      dismissed_ = true;
      changed_.Signal();
    }
    thread_.join();
  }

 private:
  bool WaitUntil(absl::Duration deadline) {
    MutexLock lock(mu_);
    while (!dismissed_ && ElapsedNow() < deadline) changed_.WaitFor(mu_, deadline - ElapsedNow());
    return !dismissed_;
  }

  Mutex mu_;
  CondVar changed_;
  bool dismissed_ ABSL_GUARDED_BY(mu_) = false;
  std::thread thread_;
};

// Leaves the policy empty if the options set none.
absl::Status FillStepPolicy(const StepRunOptions& options, v1::RetryPolicy* policy) {
  if (options.timeout <= absl::ZeroDuration()) return absl::InvalidArgumentError("timeout: must be positive");
  if (options.max_backoff != absl::ZeroDuration() && options.max_backoff < options.initial_backoff) {
    return absl::InvalidArgumentError("max_backoff: must be at least initial_backoff");
  }
  return FillRetryPolicy({options.max_attempts, options.backoff, options.initial_backoff, options.backoff_multiplier,
                          options.max_backoff, options.backoff_jitter},
                         policy);
}

// Calls the body once. Returns its error, or fills the result and the follow-up tasks.
std::optional<BodyError> CallBody(StepCall& call, const BodyFunction& function, absl::Duration timeout,
                                  RunRecord* run) {
  std::stop_source source;
  const auto request_stop = [&source] { source.request_stop(); };
  const std::stop_callback on_step_cancelled(call.stop(), request_stop);
  const std::stop_callback on_run_cancelled(call.journal().connection.context().stop_token(), request_stop);
  const absl::Duration deadline = ElapsedNow() + timeout;
  if (worker_output::Writer* const output = call.journal().connection.output()) output->RestartStep(call.name());
  Body body(call.journal(), call.name());
  absl::StatusOr<StepValue> value;
  std::optional<BodyError> error;
  try {
    std::optional<StopTimer> timer;
    if (timeout != absl::InfiniteDuration()) timer.emplace(call, source, deadline);
    const Body::Scope scope(&body);
    value = function(source.get_token());
    if (!value.ok()) error.emplace(value.status());
  } catch (...) {
    error = BodyError::Caught();
  }
  if (ElapsedNow() >= deadline) {
    return BodyError(
        absl::DeadlineExceededError("step " + call.name() + " timed out after " + absl::FormatDuration(timeout)));
  }
  if (error) return error;
  run->mutable_result()->set_data(std::move(value->data));
  run->mutable_result()->set_content_type(value->content_type);
  for (v1::TaskSpec& task : body.TakeFollowUps()) *run->add_follow_ups() = std::move(task);
  return std::nullopt;
}

// `outcome` is a RunRecord or a v1::Step. `caller` is the context that called the step, which may belong to a body.
template <class Stored>
absl::StatusOr<StepValue> TakeResult(StepCall& call, TaskContext& caller, Stored& outcome) {
  for (v1::TaskSpec& task : *outcome.mutable_follow_ups()) {
    RETURN_IF_ERROR(call.RejectIf(caller.EnqueueSpec(std::move(task))));
  }
  return TakeValue(outcome.mutable_result());
}

absl::StatusOr<StepValue> ReplayRun(StepCall& call, TaskContext& caller) {
  v1::Step& step = call.step();
  const bool was_cancelled = step.has_error() && call.stop().stop_possible() &&
                             step.error().message() == StepCancelledStatus(call.name()).message();
  const absl::Duration duration = FromProto(step.end_time()) - FromProto(step.start_time());
  RETURN_IF_ERROR(call.AwaitOutcome(was_cancelled ? duration + kReplayGrace : absl::ZeroDuration()));
  if (step.state() == v1::STEP_STATE_COMPLETED) return TakeResult(call, caller, step);
  const BodyError error = BodyError::Restore(step);
  call.NoteFailure(error.message(), error.loss(), /*replayed=*/true);
  return error.Raise();
}

absl::StatusOr<StepValue> CompleteRun(StepCall& call, TaskContext& caller, v1::ApplyStepRequest& request) {
  Connection& connection = call.journal().connection;
  // The body may have ignored the error of an inner step.
  if (!connection.context().cancelled()) RETURN_IF_ERROR(connection.halt_status());
  RETURN_IF_ERROR(call.RejectIf(RequireUtf8("content_type", request.run().result().content_type())));
  RETURN_IF_ERROR(call.Apply(request));
  RETURN_IF_ERROR(call.AwaitOutcome());
  // Only the holder of the lease can store the step, so the stored value is this one.
  return TakeResult(call, caller, *request.mutable_run());
}

void WarnIfInterrupted(StepCall& call) {
  const TaskContext& context = call.journal().connection.context();
  if (context.cancel_reason() != CancelReason::kShutdown) return;
  context.Warn("interrupted-step",
               "a shutdown interrupted step " + call.name() +
                   ", so it may run again despite max_attempts 1; use a child task with max_attempts 1");
}

// Runs the body until it succeeds or has no attempt left. `policy` may be null.
absl::StatusOr<StepValue> ExecuteRun(StepCall& call, TaskContext& caller, const BodyFunction& function,
                                     absl::Duration timeout, const v1::RetryPolicy* policy) {
  Connection& connection = call.journal().connection;
  while (true) {
    RETURN_IF_ERROR(call.AwaitBackoff());
    v1::ApplyStepRequest request;
    RunRecord* const run = request.mutable_run();
    std::optional<BodyError> failure;
    if (!call.stop().stop_requested()) {
      RETURN_IF_ERROR(call.EnterBody());
      const absl::Duration start = ElapsedNow();
      // Warns at the cancellation, because the body may never return.
      std::optional<std::stop_callback<std::function<void()>>> on_shutdown;
      if (policy != nullptr && policy->max_attempts() == 1) {
        on_shutdown.emplace(connection.context().stop_token(), [&call] { WarnIfInterrupted(call); });
      }
      failure = CallBody(call, function, timeout, run);
      on_shutdown.reset();
      SetProto(ElapsedNow() - start, run->mutable_duration());
      // A body that a shutdown has asked to stop may have returned early.
      if (!failure && connection.context().cancel_reason() != CancelReason::kShutdown)
        return CompleteRun(call, caller, request);
    }
    RETURN_IF_ERROR(connection.halt_status());
    RETURN_IF_ERROR(connection.CheckCancelled());
    const bool cancelled = call.stop().stop_requested();
    BodyError error = failure && !cancelled ? *std::move(failure) : BodyError(StepCancelledStatus(call.name()));
    error.Store(std::min(connection.context().result_bytes_max(), connection.message_bytes_max() / 2), run);
    if (policy != nullptr && !cancelled && error.retryable()) {
      *run->mutable_retry_policy() = *policy;
      run->set_attempt(call.step().attempts() + 1);
    }
    RETURN_IF_ERROR(call.Apply(request));
    if (IsPending(call.step())) continue;
    // The handler knows of its own cancellation before it receives the error.
    if (cancelled) call.NoteFailure(error.message(), error.loss(), /*replayed=*/false);
    RETURN_IF_ERROR(call.AwaitOutcome());
    if (!cancelled) call.NoteFailure(error.message(), error.loss(), /*replayed=*/false);
    return error.Raise();
  }
}

}  // namespace
}  // namespace steps

absl::StatusOr<StepValue> TaskContext::RunStep(const std::string& name, const StepRunOptions& options,
                                               const steps::BodyFunction& body) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  steps::StepCall call(*journal, name, v1::STEP_KIND_RUN, step_stop_);
  RETURN_IF_ERROR(call.Begin());
  if (!steps::IsPending(call.step())) return steps::ReplayRun(call, *this);
  v1::RetryPolicy policy;
  RETURN_IF_ERROR(call.RejectIf(steps::FillStepPolicy(options, &policy)));
  const bool has_policy = policy.ByteSizeLong() > 0;
  return steps::ExecuteRun(call, *this, body, options.timeout, has_policy ? &policy : nullptr);
}

}  // namespace penstock

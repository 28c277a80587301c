// TaskContext::Step.

#include <optional>
#include <thread>
#include <utility>

#include "client/named_costs.h"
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
  RETURN_IF_ERROR(ValidateCostAmounts("named_costs", options.named_costs));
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
    RETURN_IF_ERROR(call.StopIfInvalid(caller.EnqueueSpec(std::move(task))));
  }
  return TakeValue(outcome.mutable_result());
}

absl::StatusOr<StepValue> ReplayRun(StepCall& call, TaskContext& caller) {
  v1::Step& step = call.step();
  RETURN_IF_ERROR(call.AwaitOutcome());
  if (step.state() == v1::STEP_STATE_COMPLETED) return TakeResult(call, caller, step);
  const BodyError error = BodyError::Restore(step);
  call.NoteFailure(error.message(), error.loss());
  return error.Raise();
}

absl::StatusOr<StepValue> CompleteRun(StepCall& call, TaskContext& caller, v1::ApplyStepRequest& request) {
  RETURN_IF_ERROR(call.StopIfInvalid(RequireUtf8("content_type", request.run().result().content_type())));
  RETURN_IF_ERROR(call.Apply(request));
  RETURN_IF_ERROR(call.AwaitOutcome());
  // Only the holder of the lease can store the step, so the stored value is this one.
  return TakeResult(call, caller, *request.mutable_run());
}

bool HasHandledFailures(Journal& journal) {
  MutexLock lock(journal.mu);
  return !journal.failures.Handled().empty();
}

// Waits until the next attempt may start, or the handler has cancelled the step.
absl::Status AwaitAttempt(StepCall& call, const StepRunOptions& options) {
  Connection& connection = call.journal().connection;
  const bool needs_permit = options.max_attempts == 1 || !options.named_costs.empty();
  absl::Duration waited = absl::InfiniteDuration();
  while (true) {
    // A delay that does not shrink, as with a stopped test clock, cannot be waited out here.
    const absl::Duration delay = FromProto(call.step().retry_delay());
    RETURN_IF_ERROR(call.AwaitBackoff(/*suspend=*/delay >= waited));
    if (delay > absl::ZeroDuration()) waited = delay;
    if (call.stop().stop_requested()) return absl::OkStatus();
    RETURN_IF_ERROR(connection.halt_status());
    const bool draining = connection.draining();
    v1::ApplyStepRequest request;
    v1::ApplyStepRequest::Start* const start = request.mutable_start();
    if (!draining) {
      start->set_once(options.max_attempts == 1);
      start->mutable_named_costs()->insert(options.named_costs.begin(), options.named_costs.end());
    }
    if ((needs_permit && !draining) || HasHandledFailures(call.journal())) RETURN_IF_ERROR(call.Apply(request));
    if (draining) return connection.ReleaseForDrain();
    if (!needs_permit || FromProto(call.step().retry_delay()) <= absl::ZeroDuration()) return absl::OkStatus();
  }
}

// Lets the broker schedule the step's next attempt, or note that none is left.
void RequestRetry(const BodyError& error, const v1::RetryPolicy& policy, uint32_t attempt, RunRecord* run) {
  *run->mutable_retry_policy() = policy;
  run->set_attempt(attempt);
  const Outcome asked = Outcome::FromStatus(error.status());
  if (asked.delay() == -absl::InfiniteDuration()) return;
  SetProto(asked.delay(), run->mutable_retry_after());
  run->set_keep_backoff(asked.keep_backoff());
  if (asked.delay() > absl::ZeroDuration()) run->set_cool(static_cast<v1::CoolScope>(asked.cool()));
}

// Runs the body until it succeeds or has no attempt left. `policy` is empty unless the step has its own retries.
absl::StatusOr<StepValue> ExecuteRun(StepCall& call, TaskContext& caller, const BodyFunction& function,
                                     const StepRunOptions& options, const v1::RetryPolicy& policy) {
  Connection& connection = call.journal().connection;
  while (true) {
    RETURN_IF_ERROR(AwaitAttempt(call, options));
    if (!IsPending(call.step())) return ReplayRun(call, caller);
    v1::ApplyStepRequest request;
    RunRecord* const run = request.mutable_run();
    std::optional<BodyError> failure;
    if (!call.stop().stop_requested()) {
      call.EnterBody();
      const absl::Duration start = ElapsedNow();
      failure = CallBody(call, function, options.timeout, run);
      SetProto(ElapsedNow() - start, run->mutable_duration());
      // The broker settles the estimate when the attempt is stored.
      if (!options.named_costs.empty()) connection.FlushCosts();
      if (call.discarded()) return connection.halt_status();
      if (failure && StopOf(failure->status()).reason == Stop::kInvalidStep) return connection.Halt(failure->status());
      // A body that a shutdown has asked to stop may have returned early.
      if (!failure && connection.context().cancel_reason() != CancelReason::kShutdown)
        return CompleteRun(call, caller, request);
    }
    RETURN_IF_ERROR(connection.CheckCancelled());
    const bool cancelled = call.stop().stop_requested();
    BodyError error = failure && !cancelled ? *std::move(failure) : BodyError(StepCancelledStatus(call.name()));
    error.Store(std::min(connection.context().result_bytes_max(), connection.message_bytes_max() / 2), run);
    // Without a policy, the broker forgets an unhandled failure, and a single attempt would be repeated.
    if (options.max_attempts == 1 || (policy.ByteSizeLong() > 0 && !cancelled && error.retryable())) {
      RequestRetry(error, policy, call.step().attempts() + 1, run);
    }
    RETURN_IF_ERROR(call.Apply(request));
    if (IsPending(call.step())) continue;
    RETURN_IF_ERROR(call.AwaitOutcome());
    call.NoteFailure(error.message(), error.loss(), /*expected=*/cancelled);
    return error.Raise();
  }
}

}  // namespace
}  // namespace steps

absl::StatusOr<StepValue> TaskContext::RunStep(const std::string& name, const StepRunOptions& options,
                                               const steps::BodyFunction& body) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  steps::StepCall call(*journal, name, {v1::STEP_KIND_RUN}, step_stop_.token);
  RETURN_IF_ERROR(call.Begin());
  if (!steps::IsPending(call.step())) return steps::ReplayRun(call, *this);
  v1::RetryPolicy policy;
  RETURN_IF_ERROR(call.StopIfInvalid(steps::FillStepPolicy(options, &policy)));
  return steps::ExecuteRun(call, *this, body, options, policy);
}

}  // namespace penstock

#include "broker/core/flows/run_steps.h"

#include <algorithm>
#include <string>

#include "broker/core/flows/child_task.h"
#include "broker/core/flows/cleanup.h"
#include "broker/core/tasks/backoff.h"

namespace penstock::broker::flows {
namespace {

void StoreFollowUps(Env& env, Flow* flow, StepRecord* step, const v1::ApplyStepRequest::Run& run) {
  if (run.follow_ups().empty()) return;
  v1::Step tasks;
  *tasks.mutable_follow_ups() = run.follow_ups();
  std::string bytes;
  AppendInOrder(tasks, &bytes);
  env.journals.SetValue(flow, bytes, "", step->mutable_tasks());
}

// Returns false if the step has no attempt left.
bool ScheduleStepRetry(Env& env, const Flow& flow, StepRecord* step, const v1::RetryPolicy& requested) {
  const RetryPolicy policy = RetryOf(requested).On(RetryPolicy());
  if (step->attempts() >= policy.max_attempts) return false;
  step->set_state(v1::STEP_STATE_RUNNING);
  step->clear_end_time();
  step->set_wake_time(env.now() + BackoffAfter(policy, flow.id, step->attempts()));
  return true;
}

}  // namespace

bool AcceptsRun(const StepRecord& step, const v1::ApplyStepRequest::Run& run) {
  return IsPending(step) ||
         (IsRunning(step) && !(run.has_error() && run.has_retry_policy() && run.attempt() <= step.attempts()));
}

void StoreRun(Env& env, Flow* flow, StepRecord* step, const Lease& lease, const v1::ApplyStepRequest& request) {
  const v1::ApplyStepRequest::Run& run = request.run();
  if (IsPending(*step)) step->set_start_time(std::max<Time>(env.now() - ToSpan(run.duration()), 1));
  env.StartStep(flow, step);
  step->clear_wake_time();
  if (run.has_error()) {
    env.FailStep(flow, step, run.error().type(), run.error().message());
    step->set_failure_token(request.has_origin() ? lease.token.value() : 0);
    step->set_attempts(run.has_retry_policy() ? step->attempts() + 1 : 0);
    if (run.has_retry_policy()) {
      const ErrorText error{run.error().type(), run.error().message(), "", &run.error()};
      env.count_outcome(lease, &error);
      flow->journal.clear_progress_token();
      if (ScheduleStepRetry(env, *flow, step, run.retry_policy())) return;
    }
    if (!run.has_result()) return;
  } else {
    StoreFollowUps(env, flow, step, run);
    env.EndStep(flow, step, v1::STEP_STATE_COMPLETED);
  }
  env.journals.SetValue(flow, run.result().data(), run.result().content_type(), step->mutable_value());
}

bool IsUnhandledFailure(const StepRecord& step, FencingToken current) {
  if (step.state() != v1::STEP_STATE_FAILED || step.handled() || step.attempts() > 0) return false;
  return step.failure_token() != 0 && step.failure_token() != current.value();
}

void ForgetUnhandledFailures(Env& env, Flow* flow, FencingToken current) {
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    if (!IsUnhandledFailure(step, current)) continue;
    ResetStep(flow, &step);
    env.journals.Changed(flow);
    env.work.Add(flow->id);
  }
}

bool WasHandled(const Flow& flow, const StepRecord& step) {
  if (IsCase(step)) {
    const StepRecord& select = *flow.FindStep(step.select_id());
    return select.state() == v1::STEP_STATE_COMPLETED || select.handled();
  }
  if (flow.definition->graph || step.state() != v1::STEP_STATE_FAILED) return false;
  if (step.handled()) return true;
  // A worker that sends no origins reports nothing as handled. It stores the error of a body only if it was caught, and
  // any step that it started after a child's failure may be a compensation.
  if (step.kind() == v1::STEP_KIND_RUN) return step.failure_token() == 0;
  const auto& steps = flow.journal.steps();
  return std::any_of(steps.begin(), steps.end(), [&](const StepRecord& other) {
    return !other.has_after_sequence() && !IsCase(other) && other.id() > step.id() &&
           other.start_time() >= step.end_time();
  });
}

}  // namespace penstock::broker::flows

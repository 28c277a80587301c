#include "broker/core/flows/run_steps.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "broker/core/dispatch/meters.h"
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

// 0: no cooldown covers the task.
Time CooldownEnd(Env& env, const Lease& lease) {
  Time end = 0;
  if (!env.meters->any_cooldown()) return end;
  const TaskPlace place = Meters::PlaceOf(env.context.state, lease);
  for (const CoolScope scope : {CoolScope::kQueue, CoolScope::kType, CoolScope::kGroup, CoolScope::kKey}) {
    end = std::max(end, env.meters->CooledUntil(scope, place));
  }
  return end;
}

// Starts the requested cooldown. Returns false if the step has no attempt left.
bool ScheduleStepRetry(Env& env, const Lease& lease, StepRecord* step, const v1::ApplyStepRequest::Run& run) {
  const RetryPolicy policy = RetryOf(run.retry_policy()).On(RetryPolicy());
  const Span backoff = BackoffAfter(policy, lease.task, step->attempts());
  const Span delay = run.has_retry_after() ? ToSpan(run.retry_after()) : backoff;
  if (run.cool() != v1::COOL_SCOPE_UNSPECIFIED) {
    env.cool(lease, static_cast<CoolScope>(run.cool()), env.now() + std::min(delay, kHour));
  }
  if (step->attempts() >= policy.max_attempts) return false;
  step->set_state(v1::STEP_STATE_RUNNING);
  step->clear_end_time();
  const Span wait = run.keep_backoff() ? std::max(delay, backoff) : delay;
  step->set_wake_time(std::max(env.now() + wait, CooldownEnd(env, lease)));
  return true;
}

void ClearStepCost(StepRecord* step) {
  step->clear_cost_taken();
  step->clear_cost_token();
  step->clear_cost_yielded();
}

// Whether the step holds a reservation that no other run has used.
bool HoldsReservation(const StepRecord& step, const Lease& lease) {
  return step.cost_taken() && (step.cost_token() == 0 || step.cost_token() == lease.token.value());
}

void DelayBody(Env& env, Flow* flow, StepRecord* step, Time until) {
  if (IsPending(*step)) env.StartStep(flow, step);
  step->set_wake_time(until);
  env.journals.Changed(flow);
}

// Returns whether the throttles admit the attempt now. Otherwise, it delays the body.
bool AdmitStepCost(Env& env, Flow* flow, StepRecord* step, Lease* lease, const costs::Amounts& amounts) {
  if (step->cost_token() == lease->token.value()) return true;
  costs::Ledger& ledger = env.meters->ledger();
  Time start = std::min<Time>(step->wake_time(), env.now());
  if (!HoldsReservation(*step, *lease)) {
    const bool may_yield = !step->cost_yielded();
    if (step->cost_taken() || step->cost_yielded()) env.journals.Changed(flow);
    ClearStepCost(step);
    const std::optional<costs::StepTurn> turn = ledger.ReserveStep(lease, amounts, may_yield);
    if (!turn) return true;
    step->set_cost_taken(turn->reserved);
    step->set_cost_yielded(!turn->reserved);
    start = turn->time;
  }
  if (start > env.now()) {
    DelayBody(env, flow, step, start);
    return false;
  }
  ledger.BeginStep(lease, step->id(), amounts, start);
  step->set_cost_token(lease->token.value());
  env.journals.Changed(flow);
  return true;
}

void FailInterruptedStep(Env& env, Flow* flow, StepRecord* step) {
  env.FailStep(flow, step, "interrupted",
               "the run ended while the step was running, and it may start only once; it may have had its effect");
  step->set_attempts(step->attempts() + 1);
  step->set_failure_token(step->once_token());
  step->clear_once_token();
  step->clear_wake_time();
  ClearStepCost(step);
}

costs::Amounts AmountsOfStart(const v1::ApplyStepRequest::Start& start) {
  costs::Amounts amounts;
  for (const auto& entry : start.named_costs()) {
    if (entry.second > 0) amounts.emplace(entry.first, entry.second);
  }
  return amounts;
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
  if (step->cost_token() != 0) env.meters->ledger().EndStep(lease, step->id());
  ClearStepCost(step);
  const bool counts_attempts = run.has_retry_policy() || step->once_token() != 0;
  step->clear_once_token();
  if (run.has_error()) {
    env.FailStep(flow, step, run.error().type(), run.error().message());
    step->set_failure_token(request.has_origin() ? lease.token.value() : 0);
    step->set_attempts(counts_attempts ? step->attempts() + 1 : 0);
    if (run.has_retry_policy()) {
      const ErrorText error{run.error().type(), run.error().message(), "", &run.error()};
      env.count_outcome(lease, &error);
      flow->journal.clear_progress_token();
      if (ScheduleStepRetry(env, lease, step, run)) return;
    }
    if (!run.has_result()) return;
  } else {
    StoreFollowUps(env, flow, step, run);
    env.EndStep(flow, step, v1::STEP_STATE_COMPLETED);
  }
  env.journals.SetValue(flow, run.result().data(), run.result().content_type(), step->mutable_value());
}

absl::Status CheckStart(Env& env, const Lease& lease, const StepRecord* step,
                        const v1::ApplyStepRequest::Start& start) {
  if (start.named_costs().empty() || (step != nullptr && (HasEnded(*step) || HoldsReservation(*step, lease)))) {
    return absl::OkStatus();
  }
  return env.meters->ledger().CheckStep(lease, AmountsOfStart(start));
}

bool StartBody(Env& env, Flow* flow, StepRecord* step, Lease* lease, const v1::ApplyStepRequest::Start& start) {
  if (step->once_token() == 0) {
    const bool admitted = step->cost_token() == lease->token.value();
    const Time cooled = step->attempts() > 0 && !admitted ? CooldownEnd(env, *lease) : 0;
    if (cooled > step->wake_time()) DelayBody(env, flow, step, cooled);
    if (step->wake_time() > env.now()) return false;
    if (!start.named_costs().empty() && !AdmitStepCost(env, flow, step, lease, AmountsOfStart(start))) return false;
  }
  const uint64_t once_token = start.once() ? lease->token.value() : 0;
  const bool waited_for_cost = IsRunning(*step) && step->attempts() == 0;
  if (step->once_token() == once_token && !waited_for_cost) return true;
  step->set_once_token(once_token);
  if (step->attempts() == 0) {
    step->set_state(v1::STEP_STATE_PENDING);
    step->clear_wake_time();
    // Without a start time, the step is a placeholder, which a failed attempt may drop.
    step->set_start_time(start.once() ? env.now() : 0);
  }
  env.journals.Changed(flow);
  return true;
}

bool IsUnhandledFailure(const StepRecord& step, FencingToken current) {
  if (step.state() != v1::STEP_STATE_FAILED || step.handled() || step.attempts() > 0) return false;
  return step.failure_token() != 0 && step.failure_token() != current.value();
}

void ClearAttemptFailures(Env& env, Flow* flow) {
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    if (step.kind() != v1::STEP_KIND_RUN || !step.has_last_failure()) continue;
    step.clear_last_failure();
    env.journals.Changed(flow);
  }
}

void ForgetUnhandledFailures(Env& env, Flow* flow, FencingToken current) {
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    if (step.once_token() != 0 && step.once_token() != current.value() && !HasEnded(step)) {
      FailInterruptedStep(env, flow, &step);
    }
    if (!IsUnhandledFailure(step, current)) continue;
    records::StepFailureRecord failure;
    failure.set_error_type(step.error_type());
    failure.set_error_message(step.error_message());
    failure.set_start_time(step.start_time());
    failure.set_end_time(step.end_time());
    ResetStep(flow, &step);
    *step.mutable_last_failure() = std::move(failure);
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

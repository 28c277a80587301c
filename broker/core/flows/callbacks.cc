#include "broker/core/flows/callbacks.h"

#include <string_view>
#include <utility>

#include "broker/core/flows/cleanup.h"
#include "broker/core/flows/signals.h"

namespace penstock::broker::flows {
namespace {

// The error types of a failed callback step.
constexpr std::string_view kCallbackRetry = "retry";
constexpr std::string_view kCallbackReject = "reject";

StepRecord* FindCallback(Flow* flow) {
  const bool found = flow->journal.steps_size() == 1 && flow->journal.steps(0).kind() == v1::STEP_KIND_CALLBACK;
  return found ? flow->journal.mutable_steps(0) : nullptr;
}

StepRecord* AddCallback(Env& env, Flow* flow, Lease* lease) {
  env.lifecycle.NoteProvisionalStep(lease);
  flow->journal.clear_discarded();
  flow->journal.set_start_time(lease->start_time);
  return flow->AddStep("callback", v1::STEP_KIND_CALLBACK);
}

absl::StatusOr<v1::OpenCallbackResponse> ShowCallback(const Env& env, const Flow& flow, const StepRecord& step) {
  v1::OpenCallbackResponse response;
  response.set_callback_id(step.callback_id());
  response.set_timed_out(step.timed_out());
  if (IsRunning(step) || step.timed_out()) return response;
  v1::CallbackOutcome& outcome = *response.mutable_outcome();
  if (step.state() == v1::STEP_STATE_COMPLETED) {
    ASSIGN_OR_RETURN(*outcome.mutable_complete()->mutable_data(), env.journals.ReadValue(flow, step.value()));
    outcome.mutable_complete()->set_content_type(step.value().content_type());
  } else if (step.error_type() == kCallbackReject) {
    outcome.set_reject(step.error_message());
  } else {
    outcome.set_retry(step.error_message());
  }
  return response;
}

absl::StatusOr<TaskId> StoreCallbackOutcome(Env& env, const FinishCallbackCommand& command) {
  using Kind = FinishCallbackCommand::Kind;
  ASSIGN_OR_RETURN(Flow * flow, env.journals.Load(command.task));
  StepRecord* step = FindCallback(flow);
  const Lease* lease = env.context.state.FindLease(command.task);
  const bool cancelling = lease != nullptr && lease->cancel_requested;
  if (step == nullptr || step->callback_id() != command.callback_id || !IsRunning(*step) || cancelling ||
      step->wake_time() <= env.now() || env.lifecycle.WasPurged(command.task) ||
      env.context.state.FindQueue(QueueId(flow->journal.queue_id())) == nullptr) {
    return absl::AbortedError("the attempt of this callback has ended");
  }
  if (command.kind == Kind::kComplete) {
    env.journals.SetValue(flow, command.data, command.content_type, step->mutable_value());
    env.EndStep(flow, step, v1::STEP_STATE_COMPLETED);
  } else {
    env.FailStep(flow, step, command.kind == Kind::kReject ? kCallbackReject : kCallbackRetry, command.data);
  }
  env.work.Add(command.task);
  return command.task;
}

// Does not load the journal of a task that has none. Null if there is no outcome.
absl::StatusOr<std::unique_ptr<v1::CallbackOutcome>> LoadCallbackOutcome(Env& env, TaskId task) {
  if (const records::TaskRecord* kept = env.context.state.FindRecord(task)) {
    if (!kept->has_steps()) return nullptr;
  } else {
    ASSIGN_OR_RETURN(const auto stored, GetRecord<records::TaskRecord>(env.context.commit, Family::kTasks,
                                                                       env.context.keys.TaskRecord(task)));
    if (!stored.has_steps()) return nullptr;
  }
  ASSIGN_OR_RETURN(Flow * flow, env.journals.Load(task));
  const StepRecord* step = FindCallback(flow);
  if (step == nullptr || !HasEnded(*step)) return nullptr;
  ASSIGN_OR_RETURN(v1::OpenCallbackResponse shown, ShowCallback(env, *flow, *step));
  return std::unique_ptr<v1::CallbackOutcome>(shown.release_outcome());
}

}  // namespace

absl::StatusOr<v1::OpenCallbackResponse> OpenCallback(Env& env, const OpenCallbackCommand& command) {
  ASSIGN_OR_RETURN(Lease * lease, env.CheckLease(command.task, command.token));
  ASSIGN_OR_RETURN(Flow * flow, env.Define(command.task));
  StepRecord* step = flow->journal.steps().empty() ? AddCallback(env, flow, lease) : FindCallback(flow);
  if (step == nullptr) return absl::FailedPreconditionError("a task with durable steps cannot have a callback");
  ResolveWaits(env, flow);
  // The worker was lost before it suspended the task, so the request may never have been sent.
  if (step->timed_out() && !step->awaited()) ResetStep(flow, step);
  if (IsPending(*step)) step->set_callback_id(command.new_id);
  if (!HasEnded(*step)) {
    env.StartStep(flow, step);
    step->set_wake_time(env.now() + command.timeout);
    step->clear_awaited();
  }
  return ShowCallback(env, *flow, *step);
}

absl::StatusOr<v1::FinishCallbackResponse> FinishCallback(Env& env, const FinishCallbackCommand& command) {
  const auto store = [&] { return StoreCallbackOutcome(env, command); };
  RETURN_IF_ERROR(StoreOnce(env, command.request_id, /*content_hash=*/0, store).status());
  env.context.effects.needs_sync = true;
  return v1::FinishCallbackResponse();
}

std::shared_ptr<TaskOutcome> FindCallbackOutcome(Env& env, const Lease& lease) {
  auto loaded = LoadCallbackOutcome(env, lease.task);
  if (!loaded.ok()) env.context.Unreadable(loaded.status(), "the callback of task " + lease.task.ToString());
  if (!loaded.ok() || *loaded == nullptr) return nullptr;
  struct Owner {
    std::unique_ptr<v1::CallbackOutcome> texts;
    TaskOutcome outcome;
  };
  const auto owner = std::make_shared<Owner>();
  owner->texts = *std::move(loaded);
  const v1::CallbackOutcome& reported = *owner->texts;
  TaskOutcome& outcome = owner->outcome;
  outcome.task = lease.task;
  outcome.token = lease.token;
  if (reported.has_complete()) {
    outcome.result = reported.complete().data();
    outcome.content_type = reported.complete().content_type();
  } else {
    const std::string_view message = reported.has_reject() ? reported.reject() : reported.retry();
    outcome.kind = reported.has_reject() ? OutcomeKind::kRejected : OutcomeKind::kFailed;
    outcome.error = {"callback", message.empty() ? "the callback reported a failure" : message, ""};
  }
  return {owner, &outcome};
}

void DropCallback(Env& env, Flow* flow, records::TaskRecord* record) {
  if (FindCallback(flow) != nullptr) DropAllSteps(env, flow, record);
}

}  // namespace penstock::broker::flows

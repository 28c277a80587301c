#include "broker/core/flows/callbacks.h"

#include <string_view>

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
  env.lifecycle.NoteCallback(lease);
  flow->journal.clear_discarded();
  flow->journal.set_start_time(lease->start_time);
  StepRecord* step = flow->journal.add_steps();
  step->set_id(flow->NewId());
  step->set_name("callback");
  step->set_kind(v1::STEP_KIND_CALLBACK);
  step->set_state(v1::STEP_STATE_PENDING);
  return step;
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
  if (step == nullptr || step->callback_id() != command.callback_id || !IsRunning(*step) ||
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

void DropCallback(Env& env, Flow* flow, records::TaskRecord* record) {
  const StepRecord* step = FindCallback(flow);
  if (step == nullptr) return;
  record->clear_has_steps();
  if (flow->journal.signals().empty()) {
    record->clear_has_journal();
    return DiscardJournal(env, flow);
  }
  DiscardValue(flow, step->value());
  flow->journal.clear_steps();
  env.journals.Changed(flow);
  env.work.Add(flow->id);
}

}  // namespace penstock::broker::flows

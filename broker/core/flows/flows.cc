#include "broker/core/flows/flows.h"

#include <algorithm>

#include "broker/core/files/task_files.h"
#include "broker/core/flows/callbacks.h"
#include "broker/core/flows/children.h"
#include "broker/core/flows/cleanup.h"
#include "broker/core/flows/compensation.h"
#include "broker/core/flows/deferred.h"
#include "broker/core/flows/failures.h"
#include "broker/core/flows/graph_inputs.h"
#include "broker/core/flows/graph_runner.h"
#include "broker/core/flows/handler_steps.h"
#include "broker/core/flows/map_progress.h"
#include "broker/core/flows/position.h"
#include "broker/core/flows/retry.h"
#include "broker/core/flows/run_steps.h"
#include "broker/core/flows/signal_with_start.h"
#include "broker/core/flows/signals.h"
#include "broker/core/flows/values.h"
#include "broker/core/flows/views.h"
#include "broker/core/releases/children.h"

namespace penstock::broker::flows {
namespace {

template <class Response>
void Respond(Env& env, Ticket ticket, const absl::StatusOr<Response>& response) {
  if (!response.ok()) return env.context.ReplyTo(ticket, response.status());
  env.context.ReplyTo(ticket, WorkflowReply{response->SerializeAsString()});
}

Time NextWakeTime(const Flow& flow) {
  Time due = kIndefinite;
  for (const StepRecord& step : flow.journal.steps()) {
    if (IsRunning(step) && step.wake_time() != 0) due = std::min<Time>(due, step.wake_time());
  }
  return due;
}

// Returns whether the task has to wait for any of its steps.
bool StopSteps(Env& env, Flow* flow, State state, const records::TaskRecord& record) {
  if (flow->definition->graph) return record.has_steps();
  flow->journal.clear_idle();
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    if (IsPending(step)) env.EndStep(flow, &step, v1::STEP_STATE_CANCELLED);
    if (IsCase(step)) step.set_unused(true);
    StopStep(env, flow, &step);
  }
  return flow->journal.has_ending() || !flow->AllStepsEnded() ||
         (state != State::kCompleted && NextDeferred(flow) != nullptr);
}

// Cancels the children of a handler's stopped steps, until the budget is spent.
absl::Status CancelStoppedChildren(Env& env, Flow* flow) {
  const int64_t spent_before = env.spent;
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    if (env.exhausted() && env.spent > spent_before) {
      env.work.Add(flow->id);
      break;
    }
    RETURN_IF_ERROR(CancelChildren(env, flow, &step));
  }
  return absl::OkStatus();
}

// The running step of which the workflow is a child.
struct ParentStep {
  Flow* flow = nullptr;  // null: there is none
  StepRecord* step = nullptr;
};

absl::StatusOr<ParentStep> FindParentStep(Env& env, const Flow& child) {
  if (!child.definition->spec.has_parent()) return ParentStep();
  const auto task = env.lifecycle.Load(child.id);
  if (absl::IsNotFound(task.status())) return ParentStep();
  RETURN_IF_ERROR(task.status());
  if (task->block == nullptr || task->extras().parent.task == 0) return ParentStep();
  const ParentLink link = task->extras().parent;
  ASSIGN_OR_RETURN(Flow * parent, env.journals.Load(TaskId(link.task)));
  StepRecord* step = parent->FindStep(link.step);
  return step != nullptr && IsRunning(*step) ? ParentStep{parent, step} : ParentStep();
}

}  // namespace

void Flows::Apply(const GetStepsCommand& command) {
  if (!command.token) return Respond(env_, command.ticket, FindWorkflow(env_, command));
  held_polls_.Respond(command, ReadSteps(env_, command));
}

void Flows::Apply(const ListChildrenCommand& command) { Respond(env_, command.ticket, ListChildren(env_, command)); }

void Flows::Apply(const ApplyStepCommand& command) {
  // The size of a batch of commands bounds this work, so it must not delay other workflows.
  const int64_t spent = env_.spent;
  held_polls_.Respond(command, ApplyStep(env_, command));
  Check(command.task, releases::PinChildren(env_, command.task));
  env_.spent = spent;
}

void Flows::Apply(const SignalCommand& command) { env_.context.ReplyTo(command.ticket, SendSignal(env_, command)); }

void Flows::Apply(const RetryWorkflowCommand& command) { Respond(env_, command.ticket, RetryWorkflow(env_, command)); }

void Flows::Apply(const OpenCallbackCommand& command) { Respond(env_, command.ticket, OpenCallback(env_, command)); }

void Flows::Apply(const FinishCallbackCommand& command) {
  Respond(env_, command.ticket, FinishCallback(env_, command));
}

absl::Status Flows::CheckSignals(const EnqueueCommand& command) { return CheckEnqueuedSignals(env_, command); }

absl::Status Flows::DeliverSignals(const EnqueueCommand& command, EnqueueReply* reply) {
  return DeliverEnqueuedSignals(env_, command, reply);
}

bool Flows::Check(TaskId task, const absl::Status& status) {
  if (status.ok()) return true;
  env_.context.Unreadable(status, "the journal of task " + task.ToString());
  env_.work.RecheckLater(task);
  return false;
}

void Flows::ChildEnded(TaskId child, const ParentLink& parent, const ChildEnd& end) {
  const TaskId task(parent.task);
  const auto flow = env_.journals.Load(task);
  if (const StepRecord* step = flow.ok() && end.has_files ? (*flow)->FindStep(parent.step) : nullptr;
      step != nullptr && IsRunning(*step)) {
    env_.lifecycle.files().AdoptOutputs(child, parent);
  }
  Check(task, flow.ok() ? CountChild(env_, *flow, child, parent, end) : flow.status());
  const StepRecord* step = flow.ok() ? (*flow)->FindStep(parent.step) : nullptr;
  if (step != nullptr && PassedProgressMark(*step)) progressed_.insert(task);
}

void Flows::ChildRunEnded(TaskId child, const ParentLink& parent, const ErrorText* error) {
  Check(TaskId(parent.task), SetChildRetrying(env_, child, parent, error));
}

bool Flows::DeferEnd(TaskId task, State state, DeadReason reason, std::string_view result,
                     std::string_view content_type, records::TaskRecord* record) {
  record->clear_ending();
  const auto loaded = env_.Define(task);
  if (!Check(task, loaded.status())) return false;
  Flow* flow = *loaded;
  records::JournalRecord& journal = flow->journal;
  env_.journals.Changed(flow);
  const absl::StatusOr<ParentStep> found = state == State::kCancelled ? FindParentStep(env_, *flow) : ParentStep();
  const ParentStep parent = Check(task, found.status()) ? *found : ParentStep();
  if (!flow->finishing && StopSteps(env_, flow, state, *record)) {
    if (!journal.has_ending()) {
      journal.mutable_ending()->set_state(static_cast<uint32_t>(state));
      journal.mutable_ending()->set_dead_reason(static_cast<uint32_t>(reason));
      journal.mutable_ending()->set_ancestor_timed_out(parent.flow != nullptr && HasTimedOut(*parent.flow));
      env_.journals.SetValue(flow, result, content_type, journal.mutable_ending()->mutable_result());
    }
    record->set_ending(true);
    env_.work.Add(task);
    return true;
  }
  DiscardValue(flow, journal.ending().result());
  journal.clear_ending();
  SetAsideUnreadSignals(env_, flow, state);
  if (state == State::kDead) return false;
  if (parent.flow != nullptr && HasCompletedWork(*flow)) {
    parent.step->set_cancelled_work(true);
    env_.journals.Changed(parent.flow);
  }
  flow->summary = ShowWorkflow(env_, *flow, /*finished=*/true).SerializeAsString();
  flow->retained_values = ValueViewer(env_, /*whole=*/false).Retain(*flow);
  record->set_workflow_summary(flow->summary);
  record->set_workflow_values(flow->retained_values);
  record->set_workflow_start_time(journal.start_time());
  record->clear_has_journal();
  DiscardJournal(env_, flow);
  return false;
}

void Flows::AttemptEnded(TaskId task, records::TaskRecord* record) {
  const auto flow = env_.journals.Load(task);
  if (!Check(task, flow.status())) return;
  DropCallback(env_, *flow, record);
  ClearAttemptFailures(env_, *flow);
  ForgetUnhandledFailures(env_, *flow, FencingToken());
  // A task whose first step has only failed is no workflow, so it can move to a dead-letter queue.
  const auto& steps = (*flow)->journal.steps();
  if (!steps.empty() && std::all_of(steps.begin(), steps.end(), IsPlaceholder)) DropAllSteps(env_, *flow, record);
}

void Flows::Deleted(TaskId task) {
  const auto flow = env_.journals.Load(task);
  if (!Check(task, flow.status())) return;
  DiscardJournal(env_, *flow);
}

absl::Status Flows::Revive(const StoredTask& task) { return PrepareRedrive(env_, task); }

absl::Status Flows::CheckRevive(const StoredTask& task) { return CheckRedrive(env_, task); }

void Flows::GraphTaken(TaskId task, bool has_journal) {
  if (!has_journal) env_.journals.Changed(env_.journals.Create(task));
  env_.work.Add(task);
}

absl::StatusOr<Time> Flows::Await(TaskId task, const std::vector<std::string>& steps) {
  ASSIGN_OR_RETURN(const Time due, AwaitSteps(env_, task, steps));
  ASSIGN_OR_RETURN(Flow * flow, env_.journals.Load(task));
  ClearAttemptFailures(env_, flow);
  if (flow->definition->depth > 0 && FailingStepOf(flow->journal, /*timed_out=*/false)) {
    env_.work.Add(task);  // to tell its parent
  }
  return due;
}

StopReason Flows::Stop(const Lease& lease, StopReason reported) {
  const auto loaded = env_.Define(lease.task);
  if (!Check(lease.task, loaded.status())) return reported;
  records::JournalRecord& journal = (*loaded)->journal;
  // Without steps there is nothing to match, and each replay would repeat the code before the first step.
  const StopReason reason = journal.steps().empty() ? StopReason::kInvalidStep : reported;
  const bool is_plain = std::all_of(journal.steps().begin(), journal.steps().end(), [](const StepRecord& step) {
    return step.kind() == v1::STEP_KIND_RUN || step.kind() == v1::STEP_KIND_CALLBACK;
  });
  if (reason == StopReason::kInvalidStep && is_plain && lease.parent.task == 0) return StopReason::kNone;
  journal.clear_idle();       // so that signals stay unread
  journal.clear_discarded();  // by DropAllSteps
  env_.journals.Changed(*loaded);
  return reason;
}

std::shared_ptr<const std::string> Flows::FirstStep(const Lease& lease) {
  const auto flow = env_.journals.Load(lease.task);
  if (!flow.ok()) return nullptr;  // ReadSteps reports the error
  for (const StepRecord& step : (*flow)->journal.steps()) {
    if (IsRequired(step)) return std::make_shared<const std::string>(step.name());
  }
  return nullptr;
}

bool Flows::Tick() {
  if (next_due() > env_.now()) return false;
  while (!env_.exhausted()) {
    const auto item = env_.work.Take();
    if (!item) break;
    Check(item->task, Advance(*item));
    env_.Spend(1);
  }
  env_.enqueuer.CloseBlock();
  return true;
}

void Flows::Flush() {
  env_.journals.Flush();
  env_.work.Flush();
  env_.spent = 0;
}

absl::Status Flows::Advance(const WorkList::Item& item) {
  ASSIGN_OR_RETURN(Flow * flow, env_.journals.Load(item.task));
  flow->joining = false;
  held_polls_.Recheck(item.task);
  RETURN_IF_ERROR(ForwardSignals(env_, flow));
  if (flow->journal.discarded()) return CollectGarbage(env_, flow);
  const auto task = env_.lifecycle.Load(item.task);
  if (!absl::IsNotFound(task.status())) RETURN_IF_ERROR(task.status());
  if (!task.ok() || !task->record || !task->record->has_journal() || task->block == nullptr) {
    DiscardJournal(env_, flow);
    return absl::OkStatus();
  }
  if (item.recheck) RETURN_IF_ERROR(Reconcile(env_, flow));
  RETURN_IF_ERROR(CollectGarbage(env_, flow));
  // The losers of selects.
  if (flow->journal.ordered() && !flow->journal.has_ending()) RETURN_IF_ERROR(CancelStoppedChildren(env_, flow));
  const Lane* lane = env_.context.state.FindLane(task->lane);
  const bool purged = lane == nullptr || lane->id.value() != task->record->lane_id();
  if (!task->blocked() || purged || env_.context.state.FindLease(item.task) != nullptr) return absl::OkStatus();
  RETURN_IF_ERROR(env_.Define(*task).status());
  env_.Spend(flow->journal.steps_size() / 8, task->spec().size() / 8);
  if (const ParentLink& parent = task->extras().parent; parent.task != 0) {
    Check(TaskId(parent.task), ReportFailingStep(env_, *flow, parent));
  }
  return AdvanceBlocked(flow, *task);
}

absl::Status Flows::AdvanceBlocked(Flow* flow, const StoredTask& task) {
  ResolveWaits(env_, flow);
  if (flow->definition->graph) {
    RETURN_IF_ERROR(AdvanceGraph(env_, flow));
  } else if (flow->journal.has_ending()) {
    RETURN_IF_ERROR(CancelStoppedChildren(env_, flow));
    RETURN_IF_ERROR(AdvanceDeferred(env_, flow));
  } else {
    if (task.stopped() || task.record->run_time() <= env_.now()) return absl::OkStatus();
    return env_.lifecycle.Reblock(task, HandlerDue(env_, *flow));
  }
  if (!flow->AllStepsEnded() || MustRunDeferred(flow)) return env_.lifecycle.Reblock(task, NextWakeTime(*flow));
  const int output = flow->definition->graph && !flow->journal.has_ending() ? flow->definition->graph->output : -1;
  if (output >= 0 && !PrepareSource(env_, flow, flow->journal.steps(output).name())) return absl::OkStatus();
  flow->finishing = true;
  absl::Status status = Finish(flow, task);
  flow->finishing = false;
  return status;
}

absl::Status Flows::Finish(Flow* flow, const StoredTask& task) {
  if (!flow->journal.has_ending()) return FinishGraph(env_, *flow, task);
  const records::JournalRecord::Ending ending = flow->journal.ending();
  ASSIGN_OR_RETURN(const std::string result, env_.journals.ReadValue(*flow, ending.result()));
  return env_.lifecycle.EndBlocked(task, {.state = static_cast<State>(ending.state()),
                                          .reason = static_cast<DeadReason>(ending.dead_reason()),
                                          .result = result,
                                          .content_type = ending.result().content_type(),
                                          .start_time = flow->journal.start_time()});
}

}  // namespace penstock::broker::flows

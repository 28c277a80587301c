#include "broker/core/flows/retry.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "broker/core/flows/cleanup.h"
#include "broker/core/flows/compensation.h"
#include "broker/core/flows/deferred.h"
#include "broker/core/flows/run_steps.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

int NumberOf(const Flow& flow, const StepRecord& step) { return flow.definition->graph->numbers.at(step.name()); }

std::vector<int> DependentsOf(const Flow& flow, const StepRecord& step) {
  std::vector<bool> marked(flow.journal.steps().size());
  marked[NumberOf(flow, step)] = true;
  return Dependents(*flow.definition->graph, std::move(marked));
}

std::vector<int> DependentsOfRetried(const Flow& flow) {
  std::vector<bool> marked;
  for (const StepRecord& step : flow.journal.steps()) marked.push_back(NeedsRetry(flow, step));
  return flow.definition->graph && !marked.empty() ? Dependents(*flow.definition->graph, marked) : std::vector<int>();
}

// A retry keeps the step's children: those that completed stay so, and the others are redriven or enqueued again.
void ReopenStep(Env& env, Flow* flow, StepRecord* step) {
  const bool is_wait = step->kind() == v1::STEP_KIND_SLEEP || step->kind() == v1::STEP_KIND_SIGNAL;
  if (is_wait && step->state() == v1::STEP_STATE_CANCELLED && step->wake_time() != 0) {
    env.StartStep(flow, step);  // with its original end
    step->set_unused(!flow->definition->graph);
  } else if (step->kind() == v1::STEP_KIND_CALL || step->kind() == v1::STEP_KIND_SELECT) {
    env.StartStep(flow, step);
    step->clear_winner_id();
    step->set_state(v1::STEP_STATE_PENDING);
    step->clear_start_time();
  } else if (step->children() > 0) {
    env.StartStep(flow, step);
    step->clear_task_id();
    step->clear_sealed();
    step->clear_broken();
    step->clear_next_offset();
    step->clear_item_position();
  } else {
    ResetStep(flow, step);
  }
}

// Whether the step can count one of its failed children as running again.
bool TakesChildBack(const Flow& flow, const StepRecord& step, const StoredTask& parent) {
  if (IsDead(parent)) {
    const std::vector<int> reset = DependentsOfRetried(flow);
    return NeedsRetry(flow, step) && !WasHandled(flow, step) &&
           (reset.empty() || std::count(reset.begin(), reset.end(), NumberOf(flow, step)) == 0);
  }
  const v1::Workflow& workflow = flow.definition->spec.workflow();
  if (!HasEnded(step)) {
    const bool failed_fast =
        workflow.fail_fast() && IsMap(step) && IsDoomed(step) && !workflow.steps(NumberOf(flow, step)).allow_failure();
    return !step.cancelling() && !failed_fast;
  }
  // A handler may have caught the failure, and fail_fast has cancelled other steps because of it.
  if (flow.journal.has_ending() || !flow.definition->graph || workflow.fail_fast()) return false;
  const std::vector<int> dependents = DependentsOf(flow, step);
  return NeedsRetry(flow, step) && !step.broken() && std::all_of(dependents.begin(), dependents.end(), [&](int i) {
           return flow.journal.steps(i).start_time() == 0;
         });
}

absl::Status ReturnToParent(Env& env, TaskId child, const ParentLink& link) {
  ASSIGN_OR_RETURN(StoredTask parent, env.lifecycle.Load(TaskId(link.task)));
  ASSIGN_OR_RETURN(Flow * flow, env.Define(parent));
  if (IsDead(parent)) RETURN_IF_ERROR(env.lifecycle.Redrive(std::move(parent)));
  StepRecord* step = flow->FindStep(link.step);
  if (IsMap(*step)) {
    ASSIGN_OR_RETURN(ChildPage * page, env.journals.ChangePage(flow, *step, link.index));
    page->states[link.index % kPageChildren] = v1::STEP_STATE_RUNNING;
    step->set_failed(step->failed() - 1);
    if (IsRunning(*step) && step->task_id() != child.value()) return absl::OkStatus();
    step->clear_task_id();
  }
  if (HasEnded(*step)) {
    for (const int number : DependentsOf(*flow, *step)) ResetStep(flow, flow->journal.mutable_steps(number));
  }
  env.StartStep(flow, step);
  env.work.Add(flow->id);
  return absl::OkStatus();
}

absl::StatusOr<TaskId> ChildAt(Env& env, const Flow& flow, const StepRecord& step, uint32_t index) {
  if (!IsMap(step)) return TaskId(step.task_id());
  if (index >= step.children()) return TaskId();
  ASSIGN_OR_RETURN(const ChildPage page, env.journals.ReadPage(flow, step, index));
  return page.states[index % kPageChildren] == v1::STEP_STATE_FAILED ? page.ids[index % kPageChildren] : TaskId();
}

// For the next two, `from` may be null. The caller removes that step and the later ones.
absl::Status RedriveFrom(Env& env, StoredTask task, Flow* flow, const StepRecord* from) {
  flow->retry_from = from;
  absl::Status status = from != nullptr ? CheckRetryFromStep(env, task, flow) : CheckRetry(env, task.id);
  if (status.ok()) status = env.lifecycle.Redrive(std::move(task));
  flow->retry_from = nullptr;
  return status;
}

// A stopped workflow has undone nothing, and its parent is still waiting for it.
absl::Status ReplayFrom(Env& env, const StoredTask& task, Flow* flow, const StepRecord* from) {
  if (from != nullptr && env.context.state.FindLease(task.id) != nullptr) {
    return absl::FailedPreconditionError(
        "the workflow is being replayed; repeat the command when it has stopped again");
  }
  RETURN_IF_ERROR(env.lifecycle.ReplayStopped(task));
  env.journals.Changed(flow);
  env.work.Add(flow->id);  // to cancel the children of removed steps
  return absl::OkStatus();
}

}  // namespace

std::vector<int> Dependents(const Graph& graph, std::vector<bool> marked) {
  std::vector<int> dependents;
  for (const int number : graph.order) {
    const std::vector<int>& dependencies = graph.dependencies[number];
    if (std::none_of(dependencies.begin(), dependencies.end(), [&](int i) -> bool { return marked[i]; })) continue;
    marked[number] = true;
    dependents.push_back(number);
  }
  return dependents;
}

bool NeedsRetry(const Flow& flow, const StepRecord& step) {
  if (step.state() != v1::STEP_STATE_FAILED) return step.state() == v1::STEP_STATE_CANCELLED;
  return !flow.definition->graph || !flow.definition->spec.workflow().steps(NumberOf(flow, step)).allow_failure();
}

bool ReturnsToParent(const StoredTask& task) {
  return task.block != nullptr && task.extras().parent.task != 0 && task.extras().parent.index != kDeferredIndex;
}

absl::Status CheckRedrive(Env& env, const StoredTask& task) {
  if (task.record && task.record->has_steps()) {
    ASSIGN_OR_RETURN(const Flow* own, env.journals.Load(task.id));
    RETURN_IF_ERROR(CheckNothingUndone(*own, own->retry_from));
  }
  if (!ReturnsToParent(task)) return absl::OkStatus();
  const ParentLink link = task.extras().parent;
  const TaskId id(link.task);
  const auto too_late = [&] {
    return absl::FailedPreconditionError(
        fmt::format("workflow {} is gone or has continued without task {}; use rerun to run a copy without a parent",
                    id.ToString(), task.id.ToString()));
  };
  ASSIGN_OR_RETURN(Flow * flow, env.journals.Load(id));
  const StepRecord* step = flow->FindStep(link.step);
  const auto parent = env.lifecycle.Load(id);
  if (step == nullptr || absl::IsNotFound(parent.status()) || env.lifecycle.WasPurged(id)) return too_late();
  RETURN_IF_ERROR(parent.status());
  RETURN_IF_ERROR(env.Define(*parent).status());
  ASSIGN_OR_RETURN(const TaskId child, ChildAt(env, *flow, *step, link.index));
  if (child != task.id || !TakesChildBack(*flow, *step, *parent)) return too_late();
  return IsDead(*parent) ? CheckRedrive(env, *parent) : absl::OkStatus();
}

absl::Status PrepareRedrive(Env& env, const StoredTask& task) {
  RETURN_IF_ERROR(CheckRedrive(env, task));
  Flow* flow = nullptr;
  if (task.record->has_journal()) {
    ASSIGN_OR_RETURN(flow, env.Define(task));
  }
  if (ReturnsToParent(task)) RETURN_IF_ERROR(ReturnToParent(env, task.id, task.extras().parent));
  if (flow == nullptr) return absl::OkStatus();
  flow->compensation.reset();
  for (const int number : DependentsOfRetried(*flow)) ResetStep(flow, flow->journal.mutable_steps(number));
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    // Reopening the later steps can remove the evidence.
    if (!IsCase(step)) step.set_handled(WasHandled(*flow, step));
    if (NeedsRetry(*flow, step) && !WasHandled(*flow, step)) ReopenStep(env, flow, &step);
  }
  flow->journal.set_start_time(env.now());
  env.journals.Changed(flow);
  env.work.Add(flow->id);
  return absl::OkStatus();
}

absl::StatusOr<v1::RetryWorkflowResponse> RetryWorkflow(Env& env, const RetryWorkflowCommand& command) {
  ASSIGN_OR_RETURN(StoredTask task, env.lifecycle.LoadUnfinished(command.task));
  if (!IsDead(task) && !task.stopped()) return absl::FailedPreconditionError("the task is not dead or stopped");
  const Time failed = IsDead(task) ? task.record->end_time() : task.record->stop().time();
  if (failed + env.context.clock.offset > command.failure_time) {
    return absl::FailedPreconditionError("the workflow has been retried and has failed again; review the new failure");
  }
  ASSIGN_OR_RETURN(Flow * flow, env.Define(task));
  StepRecord* from = flow->FindStep(command.from_step);
  if (from == nullptr && !command.from_step.empty()) {
    return absl::NotFoundError(fmt::format("task {} has no step {}", task.id.ToString(), command.from_step));
  }
  if (from != nullptr && IsCase(*from)) from = flow->FindStep(from->select_id());
  RETURN_IF_ERROR(task.stopped() ? ReplayFrom(env, task, flow, from) : RedriveFrom(env, std::move(task), flow, from));
  env.context.effects.needs_sync = true;
  auto& steps = *flow->journal.mutable_steps();
  if (from != nullptr && flow->definition->graph) {
    for (const int number : DependentsOf(*flow, *from)) ResetStep(flow, &steps[number]);
    ResetStep(flow, from);
  } else {
    // The handler may take another path, so its later steps are removed.
    while (from != nullptr) {
      StepRecord* last = &*steps.rbegin();
      if (last == from) from = nullptr;
      ResetStep(flow, last);
      steps.RemoveLast();
    }
  }
  return v1::RetryWorkflowResponse();
}

}  // namespace penstock::broker::flows

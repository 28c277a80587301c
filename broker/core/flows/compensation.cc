#include "broker/core/flows/compensation.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "broker/core/flows/deferred.h"
#include "broker/core/flows/retry.h"
#include "broker/core/flows/run_steps.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

// Null unless the task is dead and has steps.
absl::StatusOr<Flow*> LoadDeadWorkflow(Env& env, TaskId id) {
  if (id.empty()) return nullptr;
  const auto task = env.lifecycle.Load(id);
  if (absl::IsNotFound(task.status())) return nullptr;
  RETURN_IF_ERROR(task.status());
  if (!IsDead(*task) || !task->record->has_steps()) return nullptr;
  return env.Define(*task);
}

// The children of the step that a retry resumes after their completed steps.
absl::StatusOr<std::vector<Flow*>> DeadWorkflowsOf(Env& env, const Flow& flow, const StepRecord& step) {
  // After this many plain tasks, a fan-out is assumed to have no workflows, so that it does not stall the core.
  constexpr uint32_t kMaxPlainChildren = 10'000;
  std::vector<Flow*> found;
  if (!NeedsRetry(flow, step) || WasHandled(flow, step)) return found;
  uint32_t checked = 0;
  const auto add = [&](TaskId id) -> absl::Status {
    ++checked;
    ASSIGN_OR_RETURN(Flow * child, LoadDeadWorkflow(env, id));
    if (child != nullptr) found.push_back(child);
    return absl::OkStatus();
  };
  if (step.kind() == v1::STEP_KIND_CALL) RETURN_IF_ERROR(add(TaskId(step.task_id())));
  for (uint32_t first = 0; first < step.children() && checked < step.failed(); first += kPageChildren) {
    if (found.empty() && checked >= kMaxPlainChildren) break;
    ASSIGN_OR_RETURN(const ChildPage page, env.journals.ReadPage(flow, step, first));
    for (size_t slot = 0; slot < page.ids.size(); ++slot) {
      if (page.states[slot] == v1::STEP_STATE_FAILED) RETURN_IF_ERROR(add(page.ids[slot]));
    }
  }
  return found;
}

std::vector<bool> MarkDependents(const Graph& graph, const std::vector<bool>& of) {
  std::vector<bool> marked(of.size());
  for (const int number : Dependents(graph, of)) marked[number] = true;
  return marked;
}

// The steps whose children a retry discards.
std::vector<bool> StepsThatRestart(const Flow& flow) {
  std::vector<bool> from;
  std::vector<bool> retried;
  for (const StepRecord& step : flow.journal.steps()) {
    // A handler's steps follow each other.
    from.push_back(&step == flow.retry_from || (!flow.definition->graph && !from.empty() && from.back()));
    retried.push_back(from.back() || NeedsRetry(flow, step));
  }
  if (flow.definition->graph && !from.empty()) {
    for (const int number : Dependents(*flow.definition->graph, std::move(retried))) from[number] = true;
  }
  return from;
}

// A graph does not say what a step undoes. A `failure` step may undo any step, and an `always` step those that it
// follows.
const StepRecord* FindUndoingStep(const Flow& flow, const std::vector<bool>& restarts, const std::vector<bool>& kept) {
  if (std::find(kept.begin(), kept.end(), true) == kept.end()) return nullptr;
  const Graph& graph = *flow.definition->graph;
  const std::vector<bool> follows_kept = MarkDependents(graph, kept);
  const auto& nodes = flow.definition->spec.workflow().steps();
  for (const int number : graph.order) {
    // With steps(number), GCC 14 warns about the negative index that Protobuf's own assertion excludes.
    const v1::WorkflowStep& node = nodes.begin()[number];
    const StepRecord& step = flow.journal.steps(number);
    if (RunsOnSuccess(node) || step.start_time() == 0 || !restarts[number]) continue;
    if (node.when() == v1::WorkflowStep::WHEN_FAILURE || follows_kept[number]) return &step;
  }
  return nullptr;
}

absl::StatusOr<Compensation> SearchDescendants(Env& env, const Flow& flow) {
  const std::vector<bool> restarts = StepsThatRestart(flow);
  std::vector<bool> kept(restarts.size());
  std::vector<Flow*> nested;
  for (int number = 0; number < flow.journal.steps_size(); ++number) {
    const StepRecord& step = flow.journal.steps(number);
    if (restarts[number]) continue;
    if (IsDeferred(step) && step.start_time() != 0) return Compensation{flow.id, step.name()};
    ASSIGN_OR_RETURN(const std::vector<Flow*> children, DeadWorkflowsOf(env, flow, step));
    nested.insert(nested.end(), children.begin(), children.end());
    kept[number] = !children.empty() || step.completed() > 0 ||
                   (step.kind() == v1::STEP_KIND_CALL && step.state() == v1::STEP_STATE_COMPLETED);
  }
  // A caller who names a step has decided what to keep.
  if (flow.definition->graph && flow.retry_from == nullptr) {
    if (const StepRecord* step = FindUndoingStep(flow, restarts, kept)) return Compensation{flow.id, step->name()};
  }
  for (const Flow* child : nested) {
    // A handler that has run its deferred steps is not resumed, but enqueued again.
    if (!CheckNothingUndone(*child, child->retry_from).ok()) continue;
    ASSIGN_OR_RETURN(Compensation found, SearchDescendants(env, *child));
    if (!found.workflow.empty()) return found;
  }
  return Compensation();
}

absl::StatusOr<Compensation> SearchFromRoot(Env& env, TaskId id) {
  Flow* root = nullptr;
  bool names_step = false;
  while (!id.empty()) {
    const auto task = env.lifecycle.Load(id);
    if (!task.ok() || !IsDead(*task)) break;  // the redrive reports the error
    if (task->record->has_steps()) {
      ASSIGN_OR_RETURN(root, env.Define(*task));
      names_step |= root->retry_from != nullptr;
    }
    id = ReturnsToParent(*task) ? TaskId(task->extras().parent.task) : TaskId();
  }
  if (root == nullptr) return Compensation();
  if (names_step) return SearchDescendants(env, *root);
  if (const std::optional<Compensation>& known = root->compensation) {
    // The workflow may have been deleted since.
    if (known->workflow.empty() || env.lifecycle.Load(known->workflow).ok()) return *known;
  }
  ASSIGN_OR_RETURN(Compensation found, SearchDescendants(env, *root));
  root->compensation = found;
  return found;
}

}  // namespace

Compensation FindCompensation(Env& env, TaskId task) {
  absl::StatusOr<Compensation> found = SearchFromRoot(env, task);
  if (found.ok()) return *std::move(found);
  env.context.Unreadable(found.status(), "the workflow of task " + task.ToString());
  return {task, "(unreadable)"};
}

std::string WarnOfResumption(Env& env, const Compensation& compensation) {
  if (compensation.workflow.empty()) return "";
  std::string message = fmt::format(
      "workflow {0} resumed with completed steps that its step {1} may have undone; if so, cancel it, and next time "
      "use `penstock workflow retry --from STEP` with the first step that must run again",
      compensation.workflow.ToString(), compensation.step);
  const auto flow = env.journals.Load(compensation.workflow);
  return flow.ok() ? env.Warn(**flow, "compensated-retry", message) : message;
}

}  // namespace penstock::broker::flows

#include "broker/core/flows/compensation.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "broker/core/flows/deferred.h"
#include "broker/core/flows/retry.h"
#include "broker/core/flows/run_steps.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

// For a StepRecord or a v1::Step.
constexpr auto kHasCompletedWork = [](const auto& step) {
  const auto state = static_cast<v1::StepState>(step.state());
  return step.completed() > 0 ||
         (state == v1::STEP_STATE_COMPLETED && static_cast<v1::StepKind>(step.kind()) != v1::STEP_KIND_SLEEP);
};

std::string FromOption(const StepRecord& step) {
  const std::string& name = step.name();
  const bool is_word = std::all_of(name.begin(), name.end(), [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '_' || c == '-' || c == '.' || c == '/' || c == ':';
  });
  return "--from " + (is_word ? name : "'" + absl::StrReplaceAll(name, {{"'", "'\\''"}}) + "'");
}

std::string RetryCommandLine(const Flow& flow, const StepRecord& from) {
  return fmt::format("`penstock workflow retry {} {}`", flow.id.ToString(), FromOption(from));
}

// The children of a step that a retry would resume or replace, as far as they are workflows.
struct FailedChildren {
  std::vector<Flow*> dead;
  bool cancelled_work = false;  // one was cancelled after some of its steps had completed
};

absl::Status AddFailedChild(Env& env, const StepRecord& step, TaskId id, FailedChildren* children) {
  if (id.empty()) return absl::OkStatus();
  const auto task = env.lifecycle.Load(id);
  if (!absl::IsNotFound(task.status())) RETURN_IF_ERROR(task.status());
  if (task.ok() && IsDead(*task)) {
    if (!task->record->has_steps()) return absl::OkStatus();
    ASSIGN_OR_RETURN(Flow * child, env.Define(*task));
    children->dead.push_back(child);
    return absl::OkStatus();
  }
  // Journals from before format 7 lack cancelled_work.
  v1::GetWorkflowResponse summary;
  if (task.ok() && task->record) RETURN_IF_ERROR(ParseRecord(task->record->workflow_summary(), &summary));
  children->cancelled_work |=
      step.cancelled_work() || std::any_of(summary.steps().begin(), summary.steps().end(), kHasCompletedWork);
  return absl::OkStatus();
}

absl::StatusOr<FailedChildren> FailedChildrenOf(Env& env, const Flow& flow, const StepRecord& step) {
  // After this many plain tasks, a fan-out is assumed to have no workflows, so that it does not stall the core.
  constexpr uint32_t kMaxPlainChildren = 10'000;
  FailedChildren children;
  if (!NeedsRetry(flow, step) || WasHandled(flow, step)) return children;
  if (step.kind() == v1::STEP_KIND_CALL) RETURN_IF_ERROR(AddFailedChild(env, step, TaskId(step.task_id()), &children));
  uint32_t checked = 0;
  for (uint32_t first = 0; first < step.children() && checked < step.failed(); first += kPageChildren) {
    if (children.cancelled_work || (children.dead.empty() && checked >= kMaxPlainChildren)) break;
    ASSIGN_OR_RETURN(const ChildPage page, env.journals.ReadPage(flow, step, first));
    for (size_t slot = 0; slot < page.ids.size(); ++slot) {
      if (page.states[slot] != v1::STEP_STATE_FAILED) continue;
      ++checked;
      RETURN_IF_ERROR(AddFailedChild(env, step, page.ids[slot], &children));
    }
  }
  return children;
}

std::vector<bool> MarkDependents(const Graph& graph, const std::vector<bool>& of) {
  std::vector<bool> marked(of.size());
  for (const int number : Dependents(graph, of)) marked[number] = true;
  return marked;
}

std::vector<bool> MarkDependents(const Graph& graph, int of) {
  std::vector<bool> only(graph.order.size());
  only[of] = true;
  return MarkDependents(graph, only);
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

// What a retry does with the steps of one workflow, by their positions.
struct RetryPlan {
  std::vector<bool> restarts;
  std::vector<bool> kept;  // some or all of the step's work
  std::vector<FailedChildren> children;
};

absl::StatusOr<RetryPlan> PlanRetry(Env& env, const Flow& flow) {
  const size_t size = flow.journal.steps().size();
  RetryPlan plan{StepsThatRestart(flow), std::vector<bool>(size), std::vector<FailedChildren>(size)};
  for (int number = 0; number < flow.journal.steps_size(); ++number) {
    const StepRecord& step = flow.journal.steps(number);
    if (plan.restarts[number]) continue;
    ASSIGN_OR_RETURN(plan.children[number], FailedChildrenOf(env, flow, step));
    plan.kept[number] = !plan.children[number].dead.empty() || step.completed() > 0 ||
                        (step.kind() == v1::STEP_KIND_CALL && step.state() == v1::STEP_STATE_COMPLETED);
  }
  return plan;
}

// Recommends the first kept step that leads to the undoing one.
std::string DescribeUndoing(const Flow& flow, const RetryPlan& plan, int undoing) {
  const std::vector<bool>& kept = plan.kept;
  const Graph& graph = *flow.definition->graph;
  const auto find = [&](const auto& matches) {
    const auto found = std::find_if(graph.order.begin(), graph.order.end(), matches);
    return found != graph.order.end() ? *found : -1;
  };
  int from = find([&](int number) -> bool { return kept[number] && MarkDependents(graph, number)[undoing]; });
  if (from < 0) from = find([&](int number) -> bool { return kept[number]; });
  const auto& steps = flow.journal.steps();
  std::string message =
      fmt::format("workflow {} has run its step {}, which may have undone completed steps; to repeat them, use {}",
                  flow.id.ToString(), steps[undoing].name(), RetryCommandLine(flow, steps[from]));
  const std::vector<bool> repeated = MarkDependents(graph, from);
  if (const int other = find([&](int number) { return kept[number] && number != from && !repeated[number]; });
      other >= 0) {
    message += fmt::format(", or `penstock task rerun {}` if step {} was also undone", flow.id.ToString(),
                           steps[other].name());
  }
  if (const int failed =
          find([&](int number) { return !kept[number] && !plan.restarts[number] && NeedsRetry(flow, steps[number]); });
      failed >= 0) {
    message += fmt::format("; if nothing was undone, use `{}`", FromOption(steps[failed]));
  }
  return message;
}

// A graph does not say what a step undoes. A `failure` step may undo any step, and an `always` step those that it
// follows.
Compensation FindUndoingStep(const Flow& flow, const RetryPlan& plan) {
  if (const absl::Status status = CheckNothingUndone(flow, flow.retry_from); !status.ok()) {
    return {flow.id, std::string(status.message())};
  }
  // A caller who names a step has decided what to keep.
  if (!flow.definition->graph || flow.retry_from != nullptr) return {};
  if (std::find(plan.kept.begin(), plan.kept.end(), true) == plan.kept.end()) return {};
  const Graph& graph = *flow.definition->graph;
  const std::vector<bool> follows_kept = MarkDependents(graph, plan.kept);
  const auto& nodes = flow.definition->spec.workflow().steps();
  for (const int number : graph.order) {
    // With steps(number), GCC 14 warns about the negative index that Protobuf's own assertion excludes.
    const v1::WorkflowStep& node = nodes.begin()[number];
    if (RunsOnSuccess(node) || flow.journal.steps(number).start_time() == 0 || !plan.restarts[number]) continue;
    if (node.when() == v1::WorkflowStep::WHEN_FAILURE || follows_kept[number]) {
      return {flow.id, DescribeUndoing(flow, plan, number)};
    }
  }
  return {};
}

absl::StatusOr<Compensation> SearchDescendants(Env& env, const Flow& flow);

absl::StatusOr<Compensation> SearchChildren(Env& env, const Flow& flow, const StepRecord& step,
                                            const FailedChildren& children) {
  if (children.cancelled_work) {
    return Compensation{flow.id, fmt::format("step {} of workflow {} has a cancelled child, whose completed steps a "
                                             "retry would repeat; to start the step over, use {}",
                                             step.name(), flow.id.ToString(), RetryCommandLine(flow, step))};
  }
  for (const Flow* child : children.dead) {
    // A handler that has run its deferred steps is not resumed, but enqueued again.
    if (!CheckNothingUndone(*child, child->retry_from).ok()) continue;
    ASSIGN_OR_RETURN(Compensation found, SearchDescendants(env, *child));
    if (!found.workflow.empty()) return found;
  }
  return Compensation();
}

absl::StatusOr<Compensation> SearchDescendants(Env& env, const Flow& flow) {
  ASSIGN_OR_RETURN(const RetryPlan plan, PlanRetry(env, flow));
  Compensation found = FindUndoingStep(flow, plan);
  for (int number = 0; found.workflow.empty() && number < flow.journal.steps_size(); ++number) {
    ASSIGN_OR_RETURN(found, SearchChildren(env, flow, flow.journal.steps(number), plan.children[number]));
  }
  return found;
}

absl::StatusOr<Compensation> SearchFromRoot(Env& env, TaskId id) {
  Flow* root = nullptr;
  while (!id.empty()) {
    const auto task = env.lifecycle.Load(id);
    if (!task.ok() || !IsDead(*task)) break;  // the redrive reports the error
    if (task->record->has_steps()) {
      ASSIGN_OR_RETURN(root, env.Define(*task));
    }
    id = ReturnsToParent(*task) ? TaskId(task->extras().parent.task) : TaskId();
  }
  if (root == nullptr) return Compensation();
  if (const std::optional<Compensation>& known = root->compensation) {
    // The workflow may have been deleted since.
    if (known->workflow.empty() || env.lifecycle.Load(known->workflow).ok()) return *known;
  }
  ASSIGN_OR_RETURN(Compensation found, SearchDescendants(env, *root));
  root->compensation = found;
  return found;
}

absl::Status ToRefusal(const absl::StatusOr<Compensation>& found) {
  RETURN_IF_ERROR(found.status());
  return found->workflow.empty() ? absl::OkStatus() : absl::FailedPreconditionError(found->refusal);
}

// Whether a retry without a named step would be refused because of the workflow itself, or because of `step`.
// FailedPrecondition if that retry would also restart `step`, such as the compensation, so that its name decides
// nothing.
absl::StatusOr<bool> NeedsNamedStep(Env& env, Flow* flow, const StepRecord& step) {
  const StepRecord* const named = std::exchange(flow->retry_from, nullptr);
  const absl::StatusOr<RetryPlan> plan = PlanRetry(env, *flow);
  const Compensation undone = plan.ok() ? FindUndoingStep(*flow, *plan) : Compensation();
  flow->retry_from = named;
  RETURN_IF_ERROR(plan.status());
  if (!undone.workflow.empty()) {
    const auto& graph = flow->definition->graph;
    if (graph && plan->restarts[graph->numbers.at(step.name())]) return ToRefusal(undone);
    return true;
  }
  ASSIGN_OR_RETURN(const FailedChildren children, FailedChildrenOf(env, *flow, step));
  ASSIGN_OR_RETURN(const Compensation found, SearchChildren(env, *flow, step, children));
  return !found.workflow.empty();
}

// For a dead ancestor of the workflow whose step was named. `decided`: that name covers the work of the linked step.
absl::Status CheckAncestor(Env& env, const Flow& ancestor, const ParentLink& link, TaskId child, bool decided) {
  ASSIGN_OR_RETURN(RetryPlan plan, PlanRetry(env, ancestor));
  for (int number = 0; number < ancestor.journal.steps_size(); ++number) {
    const StepRecord& step = ancestor.journal.steps(number);
    if (step.id() != link.step) continue;
    if (decided) plan.kept[number] = false;
    if (!ancestor.definition->spec.workflow().fail_fast()) continue;
    // A sibling that stays failed would cancel the retried child.
    std::erase_if(plan.children[number].dead, [child](const Flow* sibling) { return sibling->id == child; });
    ASSIGN_OR_RETURN(const Compensation sibling, SearchChildren(env, ancestor, step, plan.children[number]));
    if (sibling.workflow.empty()) continue;
    return absl::FailedPreconditionError(
        fmt::format("workflow {} has fail_fast, and other children of its step {} cannot resume; to start the step "
                    "over, use {}",
                    ancestor.id.ToString(), step.name(), RetryCommandLine(ancestor, step)));
  }
  return ToRefusal(FindUndoingStep(ancestor, plan));
}

}  // namespace

Compensation FindCompensation(Env& env, TaskId task) {
  absl::StatusOr<Compensation> found = SearchFromRoot(env, task);
  if (found.ok()) return *std::move(found);
  env.context.Unreadable(found.status(), "the workflow of task " + task.ToString());
  return {task,
          fmt::format("cannot read the workflow of task {}: {}", task.ToString(), ToStd(found.status().message()))};
}

absl::Status CheckRetry(Env& env, TaskId id) {
  ASSIGN_OR_RETURN(const Compensation found, SearchFromRoot(env, id));
  if (found.workflow.empty()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const StoredTask task, env.lifecycle.Load(id));
  RETURN_IF_ERROR(CheckRedrive(env, task));
  return ToRefusal(found);
}

absl::Status CheckRetryFromStep(Env& env, const StoredTask& task, Flow* flow) {
  RETURN_IF_ERROR(CheckRedrive(env, task));
  ASSIGN_OR_RETURN(const bool decided, NeedsNamedStep(env, flow, *flow->retry_from));
  if (!decided) RETURN_IF_ERROR(ToRefusal(SearchDescendants(env, *flow)));
  TaskId child = task.id;
  for (ParentLink link = ReturnsToParent(task) ? task.extras().parent : ParentLink(); link.task != 0;) {
    ASSIGN_OR_RETURN(const StoredTask parent, env.lifecycle.Load(TaskId(link.task)));
    if (!IsDead(parent)) break;
    ASSIGN_OR_RETURN(const Flow* ancestor, env.Define(parent));
    RETURN_IF_ERROR(CheckAncestor(env, *ancestor, link, child, decided));
    child = parent.id;
    link = ReturnsToParent(parent) ? parent.extras().parent : ParentLink();
  }
  return absl::OkStatus();
}

absl::Status CheckChildRetry(Env& env, const Flow& flow, const StepRecord& step, TaskId child) {
  FailedChildren children;
  RETURN_IF_ERROR(AddFailedChild(env, step, child, &children));
  return ToRefusal(SearchChildren(env, flow, step, children));
}

bool HasCompletedWork(const Flow& flow) {
  return std::any_of(flow.journal.steps().begin(), flow.journal.steps().end(),
                     [](const StepRecord& step) { return step.cancelled_work() || kHasCompletedWork(step); });
}

}  // namespace penstock::broker::flows

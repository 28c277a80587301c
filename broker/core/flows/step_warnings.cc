#include "broker/core/flows/step_warnings.h"

#include <algorithm>

#include "broker/core/result_cache/variants.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

const StepRecord* FindUnfinishedAlwaysStep(const Flow& flow) {
  const bool defined = flow.definition != nullptr && flow.definition->graph;
  for (int number = 0; number < flow.journal.steps_size(); ++number) {
    const StepRecord& step = flow.journal.steps(number);
    const bool always = defined ? flow.definition->spec.workflow().steps(number).when() == v1::WorkflowStep::WHEN_ALWAYS
                                : step.always();
    if (always && !HasEnded(step)) return &step;
  }
  return nullptr;
}

}  // namespace

void WarnIfDeletionSkipsCleanup(Env& env, const Flow& flow) {
  const auto& steps = flow.journal.steps();
  const auto deferred = std::find_if(steps.begin(), steps.end(), IsRegistered);
  const StepRecord* step = deferred != steps.end() ? &*deferred : FindUnfinishedAlwaysStep(flow);
  if (step == nullptr) return;
  env.Warn(flow, "skipped-cleanup",
           fmt::format("workflow {} was deleted before its cleanup step {} had run; clean up by hand, and cancel "
                       "workflows before you delete or purge them",
                       flow.id.ToString(), step->name()));
}

std::string WarnIfCancellationSkipsCleanup(Env& env, TaskId task) {
  const auto flow = env.journals.Load(task);  // the cancellation has reported an error
  const StepRecord* step = flow.ok() && (*flow)->journal.ending().forced() ? FindUnfinishedAlwaysStep(**flow) : nullptr;
  if (step == nullptr) return "";
  return env.Warn(**flow, "skipped-cleanup",
                  fmt::format("workflow {} was already ending, so a cancellation stopped its cleanup step {}; clean up "
                              "by hand, and cancel only once to let such steps finish",
                              task.ToString(), step->name()));
}

void WarnIfTimeoutSkippedFailureStep(Env& env, const Flow& flow) {
  if (static_cast<DeadReason>(flow.journal.ending().dead_reason()) != DeadReason::kTimedOut) return;
  for (int number = 0; number < flow.journal.steps_size(); ++number) {
    const v1::WorkflowStep& node = flow.definition->spec.workflow().steps(number);
    if (node.when() != v1::WorkflowStep::WHEN_FAILURE || flow.journal.steps(number).state() != v1::STEP_STATE_CANCELLED)
      continue;
    env.Warn(flow, "skipped-failure-step",
             fmt::format("workflow {} reached its life_timeout, so its failure step {} was cancelled; set timeouts on "
                         "its steps instead, or use `when: always`",
                         flow.id.ToString(), node.name()));
    return;
  }
}

void WarnOfUninheritedHeaders(Env& env, const Flow& flow) {
  const auto& steps = flow.definition->spec.workflow().steps();
  if (std::none_of(steps.begin(), steps.end(), [](const auto& step) { return step.has_task(); })) return;
  for (const auto& header : result_cache::ApplicationHeaders(flow.definition->spec)) {
    const std::string& name = header.first;
    const auto has_header = [&](const v1::WorkflowStep& step) { return step.task().headers().contains(name); };
    if (name == "baggage" || std::any_of(steps.begin(), steps.end(), has_header)) continue;
    env.Warn(flow, "uninherited-headers",
             fmt::format("workflow {} has a header that none of its steps receives; set the header on the steps that "
                         "need it, or use the group or baggage",
                         flow.id.ToString()));
    return;
  }
}

void WarnIfChildRepeatsSteps(Env& env, const Flow& flow, const StoredTask& child) {
  v1::GetWorkflowResponse summary;
  if (!child.record || !summary.ParseFromString(child.record->workflow_summary())) return;
  const auto completed = [](const v1::Step& step) { return step.state() == v1::STEP_STATE_COMPLETED; };
  if (std::none_of(summary.steps().begin(), summary.steps().end(), completed)) return;
  env.Warn(flow, "restarted-workflow",
           fmt::format("the retry of workflow {} repeats the completed steps of its cancelled child {}; make those "
                       "steps idempotent, or move them into the parent",
                       flow.id.ToString(), child.id.ToString()));
}

}  // namespace penstock::broker::flows

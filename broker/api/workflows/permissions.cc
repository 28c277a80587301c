#include "broker/api/workflows/permissions.h"

#include <map>
#include <string>
#include <string_view>

#include "broker/core/flows/graph.h"
#include "common/workflow_sources.h"

namespace penstock::broker::workflows {
namespace {

// As flows::Graph::output, which exists only for a valid graph.
std::string_view OutputOf(const v1::Workflow& workflow) {
  if (!workflow.output().empty()) return workflow.output();
  for (auto step = workflow.steps().rbegin(); step != workflow.steps().rend(); ++step) {
    if (flows::RunsOnSuccess(*step)) return step->for_each().empty() ? std::string_view(step->name()) : "";
  }
  return "";
}

// `input_has_results`: the graph's payload is built from results, so it is not the caller's own data.
void ClaimSteps(const v1::Workflow& workflow, std::string_view queue, bool input_has_results, Claim* claim) {
  const auto queue_of = [queue](const v1::WorkflowStep& step) {
    return step.task().queue().empty() ? queue : std::string_view(step.task().queue());
  };
  std::map<std::string_view, std::string_view> source_queues;
  if (input_has_results) source_queues[flows::kInputSource] = queue;
  for (const v1::WorkflowStep& step : workflow.steps()) {
    if (!step.has_sleep()) source_queues[step.name()] = queue_of(step);
  }
  // Returns whether the source is a result.
  const auto claim_source = [&](std::string_view source, std::string_view target_queue) {
    const auto found = source_queues.find(workflow_sources::IsInput(source) ? flows::kInputSource : source);
    if (found == source_queues.end()) return false;
    if (found->second != target_queue) claim->extra.emplace(Right::kReadPayloads, found->second);
    return true;
  };
  claim_source(OutputOf(workflow), queue);
  for (const v1::WorkflowStep& step : workflow.steps()) {
    const std::string_view target = queue_of(step);
    if (target != queue) claim->extra.emplace(Right::kSubmit, target);
    bool has_results = claim_source(step.input(), target);
    has_results |= claim_source(step.for_each(), target);
    for (const auto& input : step.inputs()) has_results |= claim_source(input.second, target);
    for (const std::string& source : step.files_from()) has_results |= claim_source(source, target);
    if (step.task().has_workflow()) ClaimSteps(step.task().workflow(), target, has_results, claim);
  }
}

}  // namespace

void ClaimGraph(const v1::TaskSpec& spec, Claim* claim) {
  if (spec.has_workflow()) ClaimSteps(spec.workflow(), spec.queue(), spec.has_parent(), claim);
}

absl::Status CheckGraphPermissions(const Grant& grant, const v1::TaskSpec& spec) {
  Claim claim;
  ClaimGraph(spec, &claim);
  return CheckClaim(grant, claim, nullptr);
}

}  // namespace penstock::broker::workflows

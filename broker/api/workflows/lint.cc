#include "broker/api/workflows/lint.h"

#include <string_view>

#include "broker/core/flows/graph.h"
#include "broker/core/flows/input_fields.h"
#include "common/status.h"
#include "common/text.h"
#include "common/workflow_sources.h"
#include "fmt/format.h"

namespace penstock::broker::workflows {
namespace {

using workflow_sources::Mentions;

// What the Python and TypeScript libraries produce when a step is converted to a string.
constexpr std::string_view kFormattedStep = "<penstock.Step ";

// `input_unread`: the graph has an input that no step reads, so "$input" is an attempt to read it.
absl::Status LintText(const FieldPath& field, std::string_view text, bool input_unread) {
  if (text.find(kFormattedStep) != std::string_view::npos) {
    return BadField(field,
                    "contains a step that was formatted into a string, but its value exists only when the graph runs; "
                    "pass the step as the payload or as one of its fields, and build the string in the handler");
  }
  if (!input_unread || !Mentions(text, flows::kInputSource)) return absl::OkStatus();
  return BadField(field,
                  "$input is not substituted here, and no step reads the workflow's input; name it in a step's input, "
                  "inputs or for_each, or omit the input if this text is literal");
}

absl::Status LintKey(const FieldPath& field, std::string_view key, const v1::TaskSpec& spec) {
  for (const std::string_view source : {flows::kInputSource, flows::kItemSource}) {
    // Text that is also in the payload is data from which the key was derived.
    if (!Mentions(key, source) || Mentions(spec.payload(), source)) continue;
    return BadField(field, fmt::format("{} is not substituted here, so all tasks would share this key; build the key "
                                       "from the actual value when you start the workflow",
                                       source));
  }
  return LintText(field, key, /*input_unread=*/false);
}

absl::Status LintOptions(const FieldPath& at, const v1::TaskSpec& spec, bool input_unread) {
  RETURN_IF_ERROR(LintKey(FieldPath(at, "unique_key.key"), spec.unique_key().key(), spec));
  RETURN_IF_ERROR(LintKey(FieldPath(at, "cache.key"), spec.cache().key(), spec));
  RETURN_IF_ERROR(LintKey(FieldPath(at, "key"), spec.key(), spec));
  RETURN_IF_ERROR(LintText(FieldPath(at, "group"), spec.group(), input_unread));
  for (int i = 0; i < spec.tags_size(); ++i)
    RETURN_IF_ERROR(LintText(FieldPath(at, "tags", i), spec.tags(i), input_unread));
  for (const auto& header : spec.headers())
    RETURN_IF_ERROR(LintText(FieldPath(at, "headers"), header.second, input_unread));
  return absl::OkStatus();
}

// An `always` step on which all ordinary steps depend is a setup that must not be cancelled.
absl::Status LintCleanup(const FieldPath& at, const v1::Workflow& workflow) {
  int cleanup = -1;
  bool has_parallel_work = false;
  for (int i = workflow.steps_size() - 1; i >= 0; --i) {
    const v1::WorkflowStep& step = workflow.steps(i);
    if (workflow_sources::HasDependencies(step)) continue;
    if (step.when() == v1::WorkflowStep::WHEN_ALWAYS) cleanup = i;
    has_parallel_work |= flows::RunsOnSuccess(step);
  }
  if (cleanup < 0 || !has_parallel_work) return absl::OkStatus();
  return BadField(
      FieldPath(FieldPath(at, "steps", cleanup), "when"),
      "an always step without dependencies would run first; name the steps to clean up after in depends_on");
}

absl::Status LintInputFields(const FieldPath& at, const v1::WorkflowStep& step, flows::InputFields* fields) {
  if (step.allow_failure() || !workflow_sources::AnySource(step, workflow_sources::IsInputField))
    return absl::OkStatus();
  for (const workflow_sources::Use& use : workflow_sources::UsesOf(step)) {
    if (!workflow_sources::IsInputField(use.source)) continue;
    const absl::Status found = fields->Find(use.source).status();
    if (!found.ok()) return BadField(FieldPath(at, use.field), ToStd(found.message()));
  }
  return absl::OkStatus();
}

// Where a graph's input comes from.
enum class GraphInput { kPayload, kSources, kUnknown };

absl::Status LintSteps(const FieldPath& spec_at, const v1::TaskSpec& spec, GraphInput input) {
  const FieldPath at(spec_at, "workflow");
  const v1::Workflow& workflow = spec.workflow();
  // Libraries encode a missing input as null or {}.
  const bool has_payload = !spec.payload().empty() && spec.payload() != "null" && spec.payload() != "{}";
  const bool input_unread = (has_payload || input == GraphInput::kSources) && !workflow_sources::ReadsInput(workflow) &&
                            !Mentions(spec.payload(), flows::kInputSource);
  RETURN_IF_ERROR(LintOptions(spec_at, spec, input_unread));
  flows::InputFields fields(spec.payload());
  for (int i = 0; i < workflow.steps_size(); ++i) {
    const v1::WorkflowStep& step = workflow.steps(i);
    const FieldPath step_at(at, "steps", i);
    const FieldPath task_at(step_at, "task");
    if (input == GraphInput::kPayload) RETURN_IF_ERROR(LintInputFields(step_at, step, &fields));
    RETURN_IF_ERROR(LintText(FieldPath(step_at, "signal"), step.signal(), input_unread));
    RETURN_IF_ERROR(LintText(FieldPath(task_at, "payload"), step.task().payload(), input_unread));
    RETURN_IF_ERROR(LintOptions(task_at, step.task(), input_unread));
    if (!step.task().has_workflow()) continue;
    const GraphInput nested = workflow_sources::HasSources(step) ? GraphInput::kSources : GraphInput::kPayload;
    RETURN_IF_ERROR(LintSteps(task_at, step.task(), nested));
  }
  return LintCleanup(at, workflow);
}

}  // namespace

absl::Status LintGraph(const FieldPath& at, const v1::TaskSpec& spec) {
  return spec.has_workflow() ? LintSteps(at, spec, GraphInput::kPayload) : absl::OkStatus();
}

absl::Status LintDefinition(const FieldPath& at, const v1::TaskSpec& spec) {
  return spec.has_workflow() && spec.payload().empty() ? LintSteps(at, spec, GraphInput::kUnknown)
                                                       : LintGraph(at, spec);
}

absl::Status LintChildren(const v1::ApplyStepRequest& request) {
  if (!request.has_origin()) return absl::OkStatus();
  for (int i = 0; i < request.map().tasks_size(); ++i)
    RETURN_IF_ERROR(LintGraph(FieldPath("map.tasks", i), request.map().tasks(i)));
  for (int i = 0; i < request.select().cases_size(); ++i)
    RETURN_IF_ERROR(LintGraph(FieldPath(FieldPath("select.cases", i), "call"), request.select().cases(i).call()));
  RETURN_IF_ERROR(LintGraph(FieldPath("deferred"), request.deferred()));
  return LintGraph(FieldPath("call"), request.call());
}

}  // namespace penstock::broker::workflows

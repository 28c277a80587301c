#include "client/workflow_spec.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/strip.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock {
namespace {

static_assert(static_cast<int>(StepKind::kDefer) == v1::StepKind_MAX);
static_assert(static_cast<int>(StepState::kCancelled) == v1::StepState_MAX);
static_assert(static_cast<int>(StepCondition::kAlways) == v1::WorkflowStep::When_MAX);

// A much deeper graph would exceed Protobuf's recursion limit, and break the stream that other enqueues share.
constexpr int kWorkflowDepthMax = 16;

bool NestsDeeperThan(const Workflow& workflow, int levels) {
  return std::any_of(workflow.steps.begin(), workflow.steps.end(), [levels](const WorkflowStep& step) {
    const NewTask* task = std::get_if<NewTask>(&step.action);
    return task != nullptr && task->workflow != nullptr &&
           (levels == 0 || NestsDeeperThan(*task->workflow, levels - 1));
  });
}

absl::Status PrefixField(const std::string& prefix, const absl::Status& status) {
  if (status.ok()) return status;
  const std::string field = FieldOf(status);
  return InvalidField(prefix + "." + field, ToStd(absl::StripPrefix(status.message(), field + ": ")));
}

absl::Status FillStepOptions(const StepOptions& options, v1::WorkflowStep* out) {
  for (const std::string& name : options.depends_on) {
    RETURN_IF_ERROR(RequireUtf8("depends_on", name));
    out->add_depends_on(name);
  }
  for (const std::string& source : options.files_from) {
    RETURN_IF_ERROR(RequireUtf8("files_from", source));
    out->add_files_from(source);
  }
  for (const auto& [field, source] : options.inputs) {
    RETURN_IF_ERROR(RequireUtf8("inputs", field));
    RETURN_IF_ERROR(RequireUtf8("inputs", source));
    (*out->mutable_inputs())[field] = source;
  }
  RETURN_IF_ERROR(RequireUtf8("input", options.input));
  RETURN_IF_ERROR(RequireUtf8("for_each", options.for_each));
  out->set_input(options.input);
  out->set_for_each(options.for_each);
  if (options.when != StepCondition::kSuccess) out->set_when(static_cast<v1::WorkflowStep::When>(options.when));
  out->set_allow_failure(options.allow_failure);
  out->set_max_failures(options.max_failures);
  return absl::OkStatus();
}

absl::Status FillStepTask(const WorkflowStep& step, NewTask task, v1::TaskSpec* out) {
  RETURN_IF_ERROR(RejectCallOptions(task));
  if (task.traits.has_definition && task.payload.empty()) {
    const bool has_source =
        !step.options.input.empty() || !step.options.inputs.empty() || !step.options.for_each.empty();
    if (task.traits.needs_input && !has_source) {
      return InvalidField(
          "payload",
          fmt::format("step {} has no request; set input, inputs or for_each, or use With(request)", step.name));
    }
    // The label of With("") would make the quotes of a JSON source part of the string.
    if (has_source && task.options.content_type == internal::kTextContentType) task.options.content_type.clear();
  }
  return FillChildSpec(std::move(task), out);
}

// The broker would detect a binary result in a JSON value only after the step has run.
absl::Status CheckBinaryResults(const Workflow& workflow) {
  std::map<std::string_view, bool> needs_json = {{workflow.output, false}};  // for each source in use
  for (const WorkflowStep& step : workflow.steps) {
    needs_json.emplace(step.options.input, false);
    needs_json[step.options.for_each] = true;
    for (const auto& [field, source] : step.options.inputs) needs_json[source] = true;
  }
  needs_json.erase("");
  for (const WorkflowStep& step : workflow.steps) {
    const auto* task = std::get_if<NewTask>(&step.action);
    if (task == nullptr || task->workflow != nullptr || !task->traits.binary_result) continue;
    const auto use = needs_json.find(step.name);
    if (use == needs_json.end() || (!use->second && step.options.for_each.empty())) continue;
    return InvalidField("workflow", fmt::format("step {} returns binary Protobuf, but inputs, for_each and fan-in need "
                                                "JSON; set content_type to application/json in the definition of {}",
                                                step.name, task->type));
  }
  return absl::OkStatus();
}

absl::Status FillWorkflowStep(const WorkflowStep& step, v1::WorkflowStep* out) {
  RETURN_IF_ERROR(RequireUtf8("name", step.name));
  out->set_name(step.name);
  if (const auto* task = std::get_if<NewTask>(&step.action)) {
    RETURN_IF_ERROR(PrefixField("task", FillStepTask(step, *task, out->mutable_task())));
  } else if (const auto* wait = std::get_if<SignalOptions>(&step.action)) {
    RETURN_IF_ERROR(RequireUtf8("signal", wait->signal));
    out->set_signal(wait->signal.empty() ? step.name : wait->signal);
    if (wait->timeout != absl::InfiniteDuration()) SetProto(wait->timeout, out->mutable_timeout());
  } else {
    SetProto(std::get<absl::Duration>(step.action), out->mutable_sleep());
  }
  return FillStepOptions(step.options, out);
}

static_assert(static_cast<int>(StepValueView::Extent::kWithheld) == v1::ValueView::Extent_MAX);

StepValueView ToValueView(const v1::ValueView& value) {
  return {static_cast<StepValueView::Extent>(value.extent()), value.data(), value.content_type(), value.size()};
}

StepInfo ToStepInfo(const v1::Step& step) {
  StepInfo info;
  info.name = step.name();
  info.kind = static_cast<StepKind>(step.kind());
  info.state = static_cast<StepState>(step.state());
  if (step.has_start_time()) info.start_time = FromProto(step.start_time());
  if (step.has_end_time()) info.end_time = FromProto(step.end_time());
  if (step.has_wake_time()) info.wake_time = FromProto(step.wake_time());
  info.depends_on.assign(step.depends_on().begin(), step.depends_on().end());
  info.task = TaskId::Parse(step.task_id());
  info.type = step.type();
  info.error_type = step.error().type();
  info.error_message = step.error().message();
  info.timed_out = step.timed_out();
  info.sender = step.sender();
  info.children = step.children();
  info.completed = step.completed();
  info.failed = step.failed();
  info.sealed = step.sealed();
  info.winner = step.winner();
  info.attempts = step.attempts();
  info.handled = step.handled();
  info.retrying = step.retrying();
  if (step.has_last_failure()) info.last_failure = ToRetriedStep(step.last_failure());
  if (step.has_value()) info.value = ToValueView(step.value());
  return info;
}

}  // namespace

RetriedStep ToRetriedStep(const v1::StepFailure& failure) {
  return {failure.step(), TaskId::Parse(failure.task_id()), failure.error().type(), failure.error().message()};
}

absl::Status RequireUtf8(std::string_view field, std::string_view text) {
  return IsUtf8(text) ? absl::OkStatus() : InvalidField(field, "must be UTF-8");
}

absl::Status FillWorkflow(const Workflow& workflow, v1::Workflow* out) {
  if (NestsDeeperThan(workflow, kWorkflowDepthMax)) {
    return InvalidField("workflow", fmt::format("must be nested at most {} levels deep", kWorkflowDepthMax));
  }
  RETURN_IF_ERROR(RequireUtf8("workflow.name", workflow.name));
  RETURN_IF_ERROR(RequireUtf8("workflow.output", workflow.output));
  RETURN_IF_ERROR(CheckBinaryResults(workflow));
  out->Clear();
  out->set_name(workflow.name);
  out->set_output(workflow.output);
  out->set_fail_fast(workflow.fail_fast);
  for (size_t i = 0; i < workflow.steps.size(); ++i) {
    const absl::Status status = FillWorkflowStep(workflow.steps[i], out->add_steps());
    if (!status.ok()) return PrefixField(fmt::format("workflow.steps[{}]", i), status);
  }
  return absl::OkStatus();
}

Workflow ToWorkflow(v1::Workflow workflow) {
  Workflow out{.name = workflow.name(), .output = workflow.output(), .fail_fast = workflow.fail_fast()};
  for (v1::WorkflowStep& step : *workflow.mutable_steps()) {
    StepOptions options{.for_each = step.for_each(),
                        .input = step.input(),
                        .allow_failure = step.allow_failure(),
                        .max_failures = step.max_failures()};
    options.depends_on.assign(step.depends_on().begin(), step.depends_on().end());
    options.files_from.assign(step.files_from().begin(), step.files_from().end());
    options.inputs.insert(step.inputs().begin(), step.inputs().end());
    if (step.when() != v1::WorkflowStep::WHEN_UNSPECIFIED) options.when = static_cast<StepCondition>(step.when());
    if (step.has_signal()) {
      const absl::Duration timeout = step.has_timeout() ? FromProto(step.timeout()) : absl::InfiniteDuration();
      out.AddSignal(step.name(), {step.signal(), timeout}, std::move(options));
    } else if (step.has_sleep()) {
      out.AddSleep(step.name(), FromProto(step.sleep()), std::move(options));
    } else {
      out.Add(step.name(), ToNewTask(std::move(*step.mutable_task())), std::move(options));
    }
  }
  return out;
}

WorkflowInfo ToWorkflowInfo(const v1::GetWorkflowResponse& response) {
  WorkflowInfo info;
  for (const v1::Step& step : response.steps()) info.steps.push_back(ToStepInfo(step));
  info.graph = response.graph();
  for (const auto& unread : response.unread_signals()) {
    info.unread_signals.push_back({unread.name(), unread.sender(), FromProto(unread.send_time())});
    if (unread.has_value()) info.unread_signals.back().value = ToValueView(unread.value());
  }
  if (response.ending() != v1::TASK_STATE_UNSPECIFIED) info.ending = static_cast<TaskState>(response.ending());
  return info;
}

}  // namespace penstock

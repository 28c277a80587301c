#include "client/cli/workflow/value_text.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "client/cli/calls.h"
#include "client/cli/output.h"
#include "common/unavailable_result.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli::workflow {
namespace {

constexpr int kValueWidthMax = 200;

bool IsShortened(const v1::ValueView& value) {
  return value.extent() == v1::ValueView::EXTENT_PREVIEW ||
         (value.extent() == v1::ValueView::EXTENT_COMPLETE && (value.size() > kValueWidthMax || !IsText(value.data())));
}

absl::Status PrintValue(CommandContext& context, const std::string& step, const v1::ValueView& value,
                        const std::string& file) {
  if (value.extent() == v1::ValueView::EXTENT_COMPLETE)
    return PrintBytes(context, value.data(), "result", value.content_type(), file);
  const std::string message = fmt::format("the result of step {} is not available: {}", step, ValueLine(value));
  return value.extent() == v1::ValueView::EXTENT_WITHHELD ? absl::PermissionDeniedError(message)
                                                          : absl::FailedPreconditionError(message);
}

}  // namespace

std::string ValueLine(const v1::ValueView& value) {
  const std::string& data = value.data();
  const std::string size = FormatSize(value.size());
  const std::string text =
      IsText(data) ? Cut(Printable(data.substr(0, data.find_last_not_of(" \r\n") + 1)), kValueWidthMax) : "binary data";
  switch (value.extent()) {
    case v1::ValueView::EXTENT_COMPLETE:
      if (IsUnavailableResult(value.content_type())) return "(unavailable; see the task's log)";
      if (text.empty()) return "(empty)";
      return IsShortened(value) ? fmt::format("{} ({})", text, size) : text;
    case v1::ValueView::EXTENT_PREVIEW:
      return data.empty() ? "(not loaded)" : fmt::format("{}... ({})", text, size);
    case v1::ValueView::EXTENT_TRUNCATED:
      return data.empty() ? "(not retained)" : fmt::format("{}... ({}; only the start is retained)", text, size);
    case v1::ValueView::EXTENT_NOT_RETAINED:
      return "(not retained)";
    case v1::ValueView::EXTENT_WITHHELD:
      return fmt::format("(withheld; requires the read-payloads permission for {})",
                         Printable(absl::StrJoin(value.queues(), " and ")));
    default:
      return "";
  }
}

std::string RenderResults(const std::string& id, const v1::GetWorkflowResponse& workflow) {
  constexpr int kNameWidthMax = 30;
  std::vector<std::pair<std::string, std::string>> lines;
  bool shortened = false;
  for (const v1::Step& step : workflow.steps()) {
    const std::string name = Printable(step.name());
    if (step.has_value()) lines.emplace_back(name, ValueLine(step.value()));
    shortened = shortened || IsShortened(step.value());
    for (const v1::StepChild& child : step.results()) {
      lines.emplace_back(fmt::format("{}[{}]", name, child.index()), ValueLine(child.value()));
    }
    if (const uint32_t more = step.completed() - static_cast<uint32_t>(step.results_size());
        more > 0 && !step.results().empty()) {
      lines.emplace_back(name, fmt::format("({} more: penstock task list --parent {})", FormatCount(more), id));
    }
  }
  if (lines.empty()) return "";
  int width = 0;
  for (const auto& [name, value] : lines) width = std::clamp(WidthOf(name), width, kNameWidthMax);
  std::string text = "\nresults\n";
  for (const auto& [name, value] : lines) text += fmt::format("  {:<{}}  {}\n", name, width, value);
  if (shortened) text += fmt::format("print a whole result with penstock workflow get {} --result STEP\n", id);
  return text;
}

absl::Status PrintStepResult(CommandContext& context, const std::string& id, const std::string& step,
                             const std::string& file) {
  v1::GetWorkflowRequest request;
  request.set_task_id(id);
  request.set_step(step);
  request.set_include_values(true);
  ASSIGN_OR_RETURN(const v1::GetWorkflowResponse workflow, Call(context, &WorkflowStub::GetWorkflow, request));
  for (const v1::Step& found : workflow.steps()) {
    if (found.has_value()) return PrintValue(context, step, found.value(), file);
  }
  for (const auto& signal : workflow.unread_signals()) {
    if (signal.has_value()) return PrintValue(context, step, signal.value(), file);
  }
  return absl::FailedPreconditionError(
      fmt::format("step {} has no result of its own to show; see penstock workflow get {}", step, id));
}

}  // namespace penstock::cli::workflow

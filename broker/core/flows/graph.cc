#include "broker/core/flows/graph.h"

#include <algorithm>
#include <map>
#include <utility>

#include "broker/core/flows/input_fields.h"
#include "broker/core/flows/json_values.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/workflow_sources.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::flows {
namespace {

// Builds the path of a field only if there is an error.
struct StepPath {
  std::string_view workflow;
  int number;

  absl::Status Error(std::string_view field, std::string_view problem) const {
    return InvalidField(fmt::format("{}.steps[{}]{}{}", workflow, number, field.empty() ? "" : ".", field), problem);
  }
};

absl::Status CheckInputFields(const v1::WorkflowStep& step, const StepPath& at) {
  const std::string& payload = step.task().payload();
  if (!step.input().empty() && !step.inputs().empty()) return at.Error("input", "cannot be combined with inputs");
  if (!step.input().empty() && !payload.empty()) {
    return at.Error("input", "cannot be combined with a payload; use inputs to add fields to it");
  }
  if (!step.for_each().empty()) {
    const bool uses_item = step.inputs().empty()
                               ? payload.empty() && (step.input().empty() || step.input() == kItemSource)
                               : std::any_of(step.inputs().begin(), step.inputs().end(),
                                             [](const auto& field) { return field.second == kItemSource; });
    if (!uses_item) return at.Error("for_each", "passes its items nowhere; name a field for $item in inputs");
  }
  if (step.inputs().empty() || payload.empty()) return absl::OkStatus();
  if (!IsJson(payload, '{')) return at.Error("task.payload", "must be a JSON object to be combined with inputs");
  const api_json::Object object = api_json::SplitObject(payload);
  for (const auto& [field, source] : step.inputs()) {
    if (object.contains(field))
      return at.Error("inputs." + field, "is also a field of the payload; remove one of them");
  }
  return absl::OkStatus();
}

absl::Status CheckCombination(const v1::WorkflowStep& step, const StepPath& at) {
  if (step.action_case() == v1::WorkflowStep::ACTION_NOT_SET) return at.Error("", "needs a task, a signal or a sleep");
  if (step.has_timeout() && !step.has_signal()) {
    return at.Error("timeout", "applies only to a signal; a task has run_timeout and life_timeout");
  }
  if (step.max_failures() != 0 && step.for_each().empty()) {
    return at.Error("max_failures", "applies only to for_each; use allow_failure for a single task");
  }
  if (step.has_task()) return CheckInputFields(step, at);
  if (!step.files_from().empty()) return at.Error("files_from", "applies only to a task");
  if (!step.input().empty()) return at.Error("input", "applies only to a task");
  if (!step.inputs().empty()) return at.Error("inputs", "applies only to a task");
  if (!step.for_each().empty()) return at.Error("for_each", "applies only to a task");
  return absl::OkStatus();
}

std::string UnknownSource(const Graph& graph, const std::string& source) {
  const std::string first = source.substr(0, source.find('.'));
  if (first == kItemSource || first == kErrorSource || graph.numbers.contains(first)) {
    return fmt::format("cannot read '{}', because only $input has field paths; pass all of {}", Abbreviate(source),
                       Abbreviate(first));
  }
  return fmt::format("unknown step '{}'; expected the name of a step, $input, $input.FIELD, $error or $item",
                     Abbreviate(source));
}

absl::StatusOr<std::vector<int>> FindDependencies(const Graph& graph, const v1::WorkflowStep& step,
                                                  const StepPath& at) {
  std::vector<int> numbers;
  const auto add = [&](const std::string& name) {
    const auto found = graph.numbers.find(name);
    if (found != graph.numbers.end()) numbers.push_back(found->second);
    return found != graph.numbers.end();
  };
  const auto add_source = [&](std::string_view field, const std::string& source) {
    if (source == kItemSource && (step.for_each().empty() || field == "for_each")) {
      return at.Error(field, "$item is available only to the inputs of a step with for_each");
    }
    if (source == kInputSource || source == kErrorSource || source == kItemSource || add(source))
      return absl::OkStatus();
    if (!workflow_sources::IsInputField(source)) return at.Error(field, UnknownSource(graph, source));
    const absl::Status path = InputFields::CheckPath(source);
    return path.ok() ? path : at.Error(field, ToStd(path.message()));
  };
  for (int i = 0; i < step.depends_on_size(); ++i) {
    if (add(step.depends_on(i))) continue;
    return at.Error(fmt::format("depends_on[{}]", i), fmt::format("unknown step '{}'", Abbreviate(step.depends_on(i))));
  }
  for (int i = 0; i < step.files_from_size(); ++i) {
    if (step.files_from(i) == kInputSource || add(step.files_from(i))) continue;
    return at.Error(
        fmt::format("files_from[{}]", i),
        fmt::format("unknown step '{}'; expected the name of a step or $input", Abbreviate(step.files_from(i))));
  }
  if (!step.input().empty()) RETURN_IF_ERROR(add_source("input", step.input()));
  if (!step.for_each().empty()) RETURN_IF_ERROR(add_source("for_each", step.for_each()));
  for (const auto& [field, source] : step.inputs()) RETURN_IF_ERROR(add_source("inputs." + field, source));
  if (numbers.empty() && step.when() == v1::WorkflowStep::WHEN_FAILURE) {
    return at.Error("when", "is never met without dependencies; name the steps to watch in depends_on");
  }
  std::sort(numbers.begin(), numbers.end());
  numbers.erase(std::unique(numbers.begin(), numbers.end()), numbers.end());
  return numbers;
}

// A depth-first search, which finds a cycle as a step that is already on its stack.
absl::Status SortSteps(const v1::Workflow& workflow, std::string_view path, Graph* graph) {
  enum Mark : char { kNew, kOnStack, kSorted };
  std::vector<Mark> marks(graph->dependencies.size(), kNew);
  std::vector<std::pair<int, size_t>> stack;  // a step and its next dependency
  for (int root = 0; root < workflow.steps_size(); ++root) {
    if (marks[root] == kNew) stack.emplace_back(root, 0);
    while (!stack.empty()) {
      const auto [number, next] = stack.back();
      marks[number] = kOnStack;
      if (next == graph->dependencies[number].size()) {
        marks[number] = kSorted;
        graph->order.push_back(number);
        stack.pop_back();
        continue;
      }
      ++stack.back().second;
      const int dependency = graph->dependencies[number][next];
      if (marks[dependency] == kNew) stack.emplace_back(dependency, 0);
      if (marks[dependency] != kOnStack) continue;
      std::string cycle;
      for (const auto& [member, unused] : stack) {
        if (member == dependency || !cycle.empty()) cycle += workflow.steps(member).name() + " -> ";
      }
      return StepPath{path, dependency}.Error(
          "", "is part of a dependency cycle: " + Abbreviate(cycle + workflow.steps(dependency).name()));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<Graph> Graph::Compile(const v1::Workflow& workflow, std::string_view path) {
  if (workflow.steps().empty()) return InvalidField(fmt::format("{}.steps", path), "is required");
  Graph graph;
  for (int i = 0; i < workflow.steps_size(); ++i) {
    const v1::WorkflowStep& step = workflow.steps(i);
    if (!graph.numbers.emplace(step.name(), i).second) {
      return StepPath{path, i}.Error("name", fmt::format("'{}' is the name of two steps", Abbreviate(step.name())));
    }
    if (RunsOnSuccess(step)) graph.output = step.for_each().empty() ? i : -1;
  }
  for (int i = 0; i < workflow.steps_size(); ++i) {
    ASSIGN_OR_RETURN(graph.dependencies.emplace_back(), FindDependencies(graph, workflow.steps(i), {path, i}));
    RETURN_IF_ERROR(CheckCombination(workflow.steps(i), {path, i}));
  }
  if (!workflow.output().empty()) {
    const auto output = graph.numbers.find(workflow.output());
    if (output == graph.numbers.end()) {
      return InvalidField(fmt::format("{}.output", path),
                          fmt::format("unknown step '{}'", Abbreviate(workflow.output())));
    }
    graph.output = output->second;
  }
  RETURN_IF_ERROR(SortSteps(workflow, path, &graph));
  return graph;
}

}  // namespace penstock::broker::flows

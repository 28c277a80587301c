#ifndef PENSTOCK_BROKER_CORE_FLOWS_GRAPH_H_
#define PENSTOCK_BROKER_CORE_FLOWS_GRAPH_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::flows {

inline constexpr std::string_view kInputSource = "$input";
inline constexpr std::string_view kErrorSource = "$error";
inline constexpr std::string_view kItemSource = "$item";

// The structure of a v1::Workflow. Steps are numbered by their position in the definition.
struct Graph {
  absl::flat_hash_map<std::string, int> numbers;  // by name
  std::vector<std::vector<int>> dependencies;     // explicit and implied, ascending
  std::vector<int> order;                         // dependencies first
  int output = -1;                                // -1: the workflow has no result

  // Checks the references between steps, the combinations of their fields and the absence of cycles. Errors name a
  // field below `path`. The caller checks names, durations, limits, tasks and nested workflows.
  static absl::StatusOr<Graph> Compile(const v1::Workflow& workflow, std::string_view path);
};

inline bool RunsOnSuccess(const v1::WorkflowStep& step) { return step.when() <= v1::WorkflowStep::WHEN_SUCCESS; }

// The type under which a task is counted and listed.
inline const std::string& TypeOf(const v1::TaskSpec& spec) {
  return spec.has_workflow() ? spec.workflow().name() : spec.type();
}

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_GRAPH_H_

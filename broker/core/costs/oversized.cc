#include "broker/core/costs/oversized.h"

#include <string_view>

#include "broker/core/costs/messages.h"
#include "broker/storage/wire_fields.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::costs {
namespace {

std::optional<std::string> FindOversizedStep(const ThrottleRules& rules, const v1::TaskSpec& graph,
                                             std::string_view graph_queue, std::string_view graph_group) {
  for (const v1::WorkflowStep& step : graph.workflow().steps()) {
    const v1::TaskSpec& task = step.task();
    const std::string_view queue = task.queue().empty() ? graph_queue : task.queue();
    const std::string_view group = task.group().empty() ? graph_group : task.group();
    if (auto nested = FindOversizedStep(rules, task, queue, group)) return nested;
    if (task.named_costs().empty()) continue;
    const std::string spec = task.SerializeAsString();
    if (const ThrottleRule* rule = rules.FindExceeded(queue, task.type(), group, task.key(), spec)) {
      return fmt::format("step {}: {}", step.name(), DescribeOversizedCost(*rule, {.named = spec}));
    }
  }
  return std::nullopt;
}

}  // namespace

std::optional<std::string> FindOversizedCost(const ThrottleRules& rules, const NewTask& task) {
  if (!rules.has_units()) return std::nullopt;
  if (const ThrottleRule* rule = rules.FindExceeded(task.queue, task.type, task.group, task.key, task.spec)) {
    return DescribeOversizedCost(*rule, {.named = task.spec});
  }
  if (FindBytesField(task.spec, v1::TaskSpec::kWorkflowFieldNumber).empty()) return std::nullopt;
  v1::TaskSpec graph;
  if (!graph.ParseFromArray(task.spec.data(), static_cast<int>(task.spec.size()))) return std::nullopt;
  return FindOversizedStep(rules, graph, task.queue, task.group);
}

}  // namespace penstock::broker::costs

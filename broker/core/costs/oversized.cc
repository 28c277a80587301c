#include "broker/core/costs/oversized.h"

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "broker/core/costs/messages.h"
#include "broker/storage/wire_fields.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::costs {
namespace {

std::string_view CostFieldOf(const ThrottleRule& rule) { return rule.unit.empty() ? "cost" : "named_costs"; }

std::optional<OversizedCost> FindOversizedStep(const ThrottleRules& rules, const v1::TaskSpec& graph,
                                               std::string_view graph_queue, std::string_view graph_group) {
  for (const v1::WorkflowStep& step : graph.workflow().steps()) {
    const v1::TaskSpec& task = step.task();
    const std::string_view queue = task.queue().empty() ? graph_queue : task.queue();
    const std::string_view group = task.group().empty() ? graph_group : task.group();
    if (auto nested = FindOversizedStep(rules, task, queue, group)) return nested;
    if (task.cost() <= 1 && task.named_costs().empty()) continue;
    const std::string spec = task.SerializeAsString();
    const TaskCost cost{static_cast<uint16_t>(std::max<uint32_t>(task.cost(), 1)), spec};
    if (const ThrottleRule* rule = rules.FindExceeded(queue, task.type(), group, task.key(), cost)) {
      return OversizedCost{CostFieldOf(*rule),
                           fmt::format("step {}: {}", step.name(), DescribeOversizedCost(*rule, cost))};
    }
  }
  return std::nullopt;
}

}  // namespace

std::optional<OversizedCost> FindOversizedCost(const ThrottleRules& rules, const NewTask& task) {
  if (!rules.has_capacities()) return std::nullopt;
  const TaskCost cost{task.cost, task.spec};
  if (const ThrottleRule* rule = rules.FindExceeded(task.queue, task.type, task.group, task.key, cost)) {
    return OversizedCost{CostFieldOf(*rule), DescribeOversizedCost(*rule, cost)};
  }
  if (FindBytesField(task.spec, v1::TaskSpec::kWorkflowFieldNumber).empty()) return std::nullopt;
  v1::TaskSpec graph;
  if (!graph.ParseFromArray(task.spec.data(), static_cast<int>(task.spec.size()))) return std::nullopt;
  return FindOversizedStep(rules, graph, task.queue, task.group);
}

}  // namespace penstock::broker::costs

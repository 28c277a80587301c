#include "broker/core/costs/messages.h"

#include <vector>

#include "broker/core/warnings/warnings.h"
#include "broker/storage/named_costs.h"
#include "common/units.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::costs {

std::string DescribeLimit(const ThrottleRule& rule) {
  if (rule.max_running > 0) return fmt::format("concurrency limit of {} {}", rule.max_running, rule.unit);
  return fmt::format("rate limit of {} {} per {}", rule.bucket.units, rule.unit,
                     penstock::FormatDuration(ToDuration(rule.bucket.interval / 1'000)));
}

std::string DescribeOversizedCost(const ThrottleRule& rule, const TaskCost& cost) {
  return fmt::format(
      "its cost of {0} {1} can never fit throttle {2}, whose {3} is {4}; lower the cost, or raise the {3}",
      rule.AmountOf(cost), rule.unit, rule.name, rule.max_running > 0 ? "concurrency limit" : "burst", rule.capacity());
}

void WarnOfMissingCost(CoreContext& context, const ThrottleRule& rule, const TaskPlace& place,
                       std::string_view declared) {
  const std::string_view type = context.state.TypeName(place.type);
  if (type.starts_with("penstock.")) return;  // users cannot give events a cost
  warnings::Raise(context, *context.state.FindQueue(place.queue), kMissingCost, rule.name, [&] {
    const std::vector<std::string_view> units = ListCostUnits(declared);
    const std::string others = units.empty() ? "" : fmt::format(" (only in {})", fmt::join(units, ", "));
    return fmt::format(
        "throttle {} counted a task of type {} as 1, because it has no cost in {}{}; declare that cost, or restrict "
        "the throttle to other queues or types",
        rule.name, type, rule.unit, others);
  });
}

void WarnOfOversizedCost(CoreContext& context, const ThrottleRule& rule, const TaskPlace& place, const TaskCost& cost) {
  warnings::Raise(context, *context.state.FindQueue(place.queue), kOversizedCost, rule.name, [&] {
    return fmt::format("a task of type {} was rejected, because {}, and then redrive it",
                       context.state.TypeName(place.type), DescribeOversizedCost(rule, cost));
  });
}

void WarnOfUnusedClaim(CoreContext& context, const ThrottleRule& rule, const Parked& lane_class) {
  warnings::Raise(context, *context.state.FindQueue(lane_class.queue), kUnusedCapacity, rule.name, [&] {
    return fmt::format(
        "throttle {} repeatedly saved up {} for a task of type {} that no worker took, which delays it and other "
        "tasks; add workers for that type, or keep them polling",
        rule.name, rule.unit, context.state.TypeName(lane_class.type));
  });
}

void WarnOfUnknownUnit(CoreContext& context, const TaskPlace& place, std::string_view unit) {
  warnings::Raise(context, *context.state.FindQueue(place.queue), "unknown-cost-unit", unit, [&] {
    return fmt::format(
        "a cost in {} that a task of type {} reported had no effect, because neither the task nor its throttles have "
        "that unit; check its spelling",
        unit, context.state.TypeName(place.type));
  });
}

}  // namespace penstock::broker::costs

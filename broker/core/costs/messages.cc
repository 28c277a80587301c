#include "broker/core/costs/messages.h"

#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker::costs {

std::string DescribeLimit(const ThrottleRule& rule) {
  if (rule.max_running > 0) return fmt::format("concurrency limit of {} {}", rule.max_running, rule.unit);
  return fmt::format("rate limit of {} {} per {}", rule.bucket.units, rule.unit,
                     penstock::FormatDuration(ToDuration(rule.bucket.interval / 1'000)));
}

std::string DescribeOversizedCost(const ThrottleRule& rule, const TaskCost& cost) {
  const std::string_view rate_limit = rule.window.period == 0 ? "burst" : "rate";
  std::string amount = std::to_string(rule.AmountOf(cost));
  if (!rule.unit.empty()) amount += " " + rule.unit;
  return fmt::format("its cost of {0} can never fit throttle {1}, whose {2} is {3}; lower the cost, or raise the {2}",
                     amount, rule.name, rule.bucket.interval > 0 ? rate_limit : "concurrency limit", rule.capacity());
}

}  // namespace penstock::broker::costs

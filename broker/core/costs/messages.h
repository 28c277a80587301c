#ifndef PENSTOCK_BROKER_CORE_COSTS_MESSAGES_H_
#define PENSTOCK_BROKER_CORE_COSTS_MESSAGES_H_

// Warnings and explanations about named costs.

#include <cstdint>
#include <string>
#include <string_view>

#include "broker/core/dispatch/throttle_rules.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::costs {

inline constexpr std::string_view kMissingCost = "missing-cost";
inline constexpr std::string_view kOversizedCost = "oversized-cost";
inline constexpr std::string_view kUnusedCapacity = "unused-capacity";

// For example "rate limit of 1000 tokens per 1m".
std::string DescribeLimit(const ThrottleRule& rule);
std::string DescribeOversizedCost(const ThrottleRule& rule, const TaskCost& cost);

void WarnOfMissingCost(CoreContext& context, const ThrottleRule& rule, const TaskPlace& place,
                       std::string_view declared);
void WarnOfOversizedCost(CoreContext& context, const ThrottleRule& rule, const TaskPlace& place, const TaskCost& cost);
void WarnOfUnusedClaim(CoreContext& context, const ThrottleRule& rule, const Parked& lane_class);
void WarnOfUnknownUnit(CoreContext& context, const TaskPlace& place, std::string_view unit);

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_MESSAGES_H_

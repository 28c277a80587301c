#ifndef PENSTOCK_BROKER_CORE_COSTS_MESSAGES_H_
#define PENSTOCK_BROKER_CORE_COSTS_MESSAGES_H_

// Warnings and explanations about named costs.

#include <cstdint>
#include <string>
#include <string_view>

#include "broker/core/dispatch/throttle_rules.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::costs {

inline constexpr std::string_view kUnusedCapacity = "unused-capacity";

// For example "rate limit of 1000 tokens per 1m".
std::string DescribeLimit(const ThrottleRule& rule);
std::string DescribeOversizedCost(const ThrottleRule& rule, const TaskCost& cost);

void WarnOfUnusedClaim(CoreContext& context, const ThrottleRule& rule, const Parked& lane_class);

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_MESSAGES_H_

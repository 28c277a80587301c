#ifndef PENSTOCK_BROKER_CORE_COSTS_MESSAGES_H_
#define PENSTOCK_BROKER_CORE_COSTS_MESSAGES_H_

// Explanations about named costs.

#include <cstdint>
#include <string>

#include "broker/core/dispatch/throttle_rules.h"

namespace penstock::broker::costs {

// For example "rate limit of 1000 tokens per 1m".
std::string DescribeLimit(const ThrottleRule& rule);
std::string DescribeOversizedCost(const ThrottleRule& rule, const TaskCost& cost);

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_MESSAGES_H_

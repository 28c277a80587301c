#ifndef PENSTOCK_BROKER_CORE_COSTS_OVERSIZED_H_
#define PENSTOCK_BROKER_CORE_COSTS_OVERSIZED_H_

#include <optional>
#include <string>

#include "broker/core/command.h"
#include "broker/core/dispatch/throttle_rules.h"

namespace penstock::broker::costs {

// Says why a new task, or a step of its graph, can never fit a throttle.
std::optional<std::string> FindOversizedCost(const ThrottleRules& rules, const NewTask& task);

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_OVERSIZED_H_

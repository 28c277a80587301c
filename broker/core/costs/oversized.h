#ifndef PENSTOCK_BROKER_CORE_COSTS_OVERSIZED_H_
#define PENSTOCK_BROKER_CORE_COSTS_OVERSIZED_H_

#include <optional>
#include <string>
#include <string_view>

#include "broker/core/command.h"
#include "broker/core/dispatch/throttle_rules.h"

namespace penstock::broker::costs {

struct OversizedCost {
  std::string_view field;  // of TaskSpec
  std::string problem;
};

// Says why a new task, or a step of its graph, can never fit a throttle.
std::optional<OversizedCost> FindOversizedCost(const ThrottleRules& rules, const NewTask& task);

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_OVERSIZED_H_

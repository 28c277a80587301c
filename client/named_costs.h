#ifndef PENSTOCK_CLIENT_NAMED_COSTS_H_
#define PENSTOCK_CLIENT_NAMED_COSTS_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "common/names.h"
#include "common/status_details.h"

namespace penstock {

// The limits of TaskSpec.named_costs, which also apply to the totals that a run reports.
inline absl::Status ValidateCostAmounts(std::string_view field, const std::map<std::string, uint64_t>& costs) {
  if (costs.size() > 8) return InvalidField(field, "must have at most 8 units");
  for (const auto& [unit, amount] : costs) {
    if (const std::string problem = ProblemOfName(unit, 64); !problem.empty())
      return InvalidField(field, "a unit " + problem);
    if (amount > 1'000'000'000'000)
      return InvalidField(field, "the amount of " + unit + " must be 0 to 1,000,000,000,000");
  }
  return absl::OkStatus();
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_NAMED_COSTS_H_

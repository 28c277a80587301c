#ifndef PENSTOCK_BROKER_CORE_COSTS_RUN_COSTS_H_
#define PENSTOCK_BROKER_CORE_COSTS_RUN_COSTS_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "broker/model/meter.h"

namespace penstock::broker::costs {

// What a run has taken from one rate limit.
struct Charge {
  uint64_t reserved = 0;  // at its delivery
  std::optional<uint64_t> reported = {};

  uint64_t total() const { return std::max(reserved, reported.value_or(0)); }
};

// Part of a lease that a throttle with a unit counts.
struct RunCosts {
  std::string declared = {};  // see broker/storage/named_costs.h and ThrottleRule::assumed_unit
  bool only_replays = false;  // a durable handler has woken up, and has not run a step's body since
  std::map<ThrottleId, Charge> charges = {};
  Time reserved_at = 0;  // 0: unknown
};

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_RUN_COSTS_H_

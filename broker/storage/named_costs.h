#ifndef PENSTOCK_BROKER_STORAGE_NAMED_COSTS_H_
#define PENSTOCK_BROKER_STORAGE_NAMED_COSTS_H_

// Named costs are read from the serialized TaskSpec, and only under a throttle with a unit, so other tasks pay nothing.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace penstock::broker {

std::optional<uint64_t> FindNamedCost(std::string_view spec, std::string_view unit);

// 0 if there is none.
uint64_t LargestNamedCost(std::string_view spec);

// Returns a serialized TaskSpec that has only the named costs.
std::string ExtractNamedCosts(std::string_view spec);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_NAMED_COSTS_H_

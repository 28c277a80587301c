#ifndef PENSTOCK_BROKER_MODEL_COOLING_H_
#define PENSTOCK_BROKER_MODEL_COOLING_H_

#include <compare>
#include <cstdint>
#include <string>

#include "broker/model/queue_settings.h"
#include "broker/model/types.h"

namespace penstock::broker {

// A type, group or key as all partitions name it. Its cooling holds in all of them.
struct CooledThing {
  CoolScope scope = CoolScope::kType;
  std::string type = {};  // kType
  uint64_t name = 0;      // kGroup, kKey: its NameHash

  friend auto operator<=>(const CooledThing&, const CooledThing&) = default;
};

// What one partition tells the others. It has a span and no time, since their clocks differ.
struct Cooling {
  CooledThing what;
  Span left = 0;  // 0: an operator has ended it

  friend bool operator==(const Cooling&, const Cooling&) = default;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_COOLING_H_

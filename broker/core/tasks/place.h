#ifndef PENSTOCK_BROKER_CORE_TASKS_PLACE_H_
#define PENSTOCK_BROKER_CORE_TASKS_PLACE_H_

#include <cstdint>

#include "broker/core/state/core_state.h"
#include "broker/model/lane_key.h"

namespace penstock::broker {

// Where a new or a changed task goes.
struct Place {
  QueueState* queue = nullptr;
  TypeId type;
  LaneKey lane;
  uint64_t group = 0;  // NameHash of its group, which the lane of a FIFO key does not tell; 0: none

  void SetPrecedence(uint32_t precedence) {
    type = WithPrecedence(type, precedence);
    if (!lane.fifo) lane.type = type;
  }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_PLACE_H_

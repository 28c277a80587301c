#ifndef PENSTOCK_BROKER_CORE_ANSWERS_LANE_POSITION_H_
#define PENSTOCK_BROKER_CORE_ANSWERS_LANE_POSITION_H_

#include <cstdint>

#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/timers.h"

namespace penstock::broker {

// A number that is guessed, and between what it is for certain.
struct CountEstimate {
  uint64_t expected = 0;
  uint64_t low = 0;
  uint64_t high = 0;
};

// How many tasks of its own lane are handed out before a task that waits there since then, or is due then. It is an
// estimate in the middle of a lane that is very long or has cancelled tasks, and behind many timers. Bounded work.
CountEstimate CountBefore(CoreContext& context, Timers& timers, Lane* lane, const Lifecycle::StoredTask& task,
                          Time since);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ANSWERS_LANE_POSITION_H_

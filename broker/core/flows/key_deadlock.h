#ifndef PENSTOCK_BROKER_CORE_FLOWS_KEY_DEADLOCK_H_
#define PENSTOCK_BROKER_CORE_FLOWS_KEY_DEADLOCK_H_

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// InvalidArgument if the child's FIFO key belongs to an ancestor, or to another workflow that waits for a key of one.
// The search through other workflows is bounded, so it can miss a long cycle.
absl::Status CheckKeyDeadlock(Env& env, const Flow& flow, const v1::TaskSpec& child);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_KEY_DEADLOCK_H_

#ifndef PENSTOCK_BROKER_API_BROADCAST_BROADCAST_CALLS_H_
#define PENSTOCK_BROKER_API_BROADCAST_BROADCAST_CALLS_H_

#include <vector>

#include "broker/api/methods.h"

namespace penstock::broker::broadcast {

// The rows of BroadcastService.
std::vector<Method> BroadcastMethods();

}  // namespace penstock::broker::broadcast

#endif  // PENSTOCK_BROKER_API_BROADCAST_BROADCAST_CALLS_H_

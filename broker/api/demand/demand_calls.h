#ifndef PENSTOCK_BROKER_API_DEMAND_DEMAND_CALLS_H_
#define PENSTOCK_BROKER_API_DEMAND_DEMAND_CALLS_H_

#include "broker/api/methods.h"

namespace penstock::broker::demand {

// The row of StatsService.GetDemand.
Method GetDemandMethod();

}  // namespace penstock::broker::demand

#endif  // PENSTOCK_BROKER_API_DEMAND_DEMAND_CALLS_H_

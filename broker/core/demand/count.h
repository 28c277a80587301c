#ifndef PENSTOCK_BROKER_CORE_DEMAND_COUNT_H_
#define PENSTOCK_BROKER_CORE_DEMAND_COUNT_H_

#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/state/core_context.h"
#include "broker/model/demand.h"

namespace penstock::broker::demand {

// Extends `count` by a bounded number of lanes. It uses the lanes' counters, so the cost does not depend on the length
// of the backlog, and nothing is maintained between requests.
Count Advance(CoreContext& context, Dispatcher& dispatcher, const WorkerPool& pool, Count count);

}  // namespace penstock::broker::demand

#endif  // PENSTOCK_BROKER_CORE_DEMAND_COUNT_H_

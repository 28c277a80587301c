#ifndef PENSTOCK_BROKER_CORE_CONDITIONS_DESCRIBE_H_
#define PENSTOCK_BROKER_CORE_CONDITIONS_DESCRIBE_H_

#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/model/queue_conditions.h"

namespace penstock::broker::conditions {

// Reads the store only for a queue that keeps failing.
View Describe(CoreContext& context, Lifecycle& lifecycle, const QueueState& queue, Time oldest_available);

}  // namespace penstock::broker::conditions

#endif  // PENSTOCK_BROKER_CORE_CONDITIONS_DESCRIBE_H_

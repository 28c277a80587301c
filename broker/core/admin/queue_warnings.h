#ifndef PENSTOCK_BROKER_CORE_ADMIN_QUEUE_WARNINGS_H_
#define PENSTOCK_BROKER_CORE_ADMIN_QUEUE_WARNINGS_H_

// Warnings about a queue's configuration.

#include "broker/core/state/core_context.h"

namespace penstock::broker {

// After an update, with the previous settings.
void CheckQueueUpdate(CoreContext& context, const QueueState& queue, const QueueSettings& settings);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_QUEUE_WARNINGS_H_

#ifndef PENSTOCK_BROKER_CORE_ADMIN_QUEUE_WARNINGS_H_
#define PENSTOCK_BROKER_CORE_ADMIN_QUEUE_WARNINGS_H_

// Warnings about a queue's configuration.

#include "broker/core/state/core_context.h"

namespace penstock::broker {

// After an update, with the previous settings.
void CheckQueueUpdate(CoreContext& context, const QueueState& queue, const QueueSettings& settings);

// Remembers, in memory only, a queue that is deleted with custom settings. CheckRecreatedQueue warns if it returns.
void RememberDeletedQueue(CoreContext& context, const QueueState& queue);
void CheckRecreatedQueue(CoreContext& context, const QueueState& queue);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_QUEUE_WARNINGS_H_

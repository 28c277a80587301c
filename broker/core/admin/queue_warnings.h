#ifndef PENSTOCK_BROKER_CORE_ADMIN_QUEUE_WARNINGS_H_
#define PENSTOCK_BROKER_CORE_ADMIN_QUEUE_WARNINGS_H_

// Warnings about a queue's configuration.

#include "broker/core/state/core_context.h"

namespace penstock::broker {

// Raises or clears the warnings about SQS attributes that promise a protection which the broker does not provide.
void CheckSqsAttributes(CoreContext& context, const QueueState& queue);

// After an update, with the previous settings and metadata.
void CheckQueueUpdate(CoreContext& context, const QueueState& queue, const QueueSettings& settings,
                      const QueueMetadata& metadata);

// Remembers, in memory only, a queue that is deleted with custom settings. CheckRecreatedQueue warns if it returns.
void RememberDeletedQueue(CoreContext& context, const QueueState& queue);
void CheckRecreatedQueue(CoreContext& context, const QueueState& queue);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_QUEUE_WARNINGS_H_

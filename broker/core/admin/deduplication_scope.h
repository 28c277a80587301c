#ifndef PENSTOCK_BROKER_CORE_ADMIN_DEDUPLICATION_SCOPE_H_
#define PENSTOCK_BROKER_CORE_ADMIN_DEDUPLICATION_SCOPE_H_

#include "absl/status/status.h"
#include "broker/core/command.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker {

// Rejects a change of the SQS attribute DeduplicationScope while the queue has an open deduplication window. Each scope
// derives other unique keys, so a repeated message would not be recognized.
absl::Status CheckDeduplicationScope(CoreContext& context, Lifecycle& lifecycle, const QueueState& queue,
                                     const QueueCommand& command);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_DEDUPLICATION_SCOPE_H_

#ifndef PENSTOCK_BROKER_CORE_RESULT_CACHE_ENQUEUE_H_
#define PENSTOCK_BROKER_CORE_RESULT_CACHE_ENQUEUE_H_

#include "broker/core/state/core_context.h"
#include "broker/core/tasks/enqueuer.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::result_cache {

// Handles a command that has cache lookups. Its uncached tasks and its misses are enqueued atomically.
absl::StatusOr<EnqueueReply> EnqueueWithLookups(CoreContext& context, Lifecycle& lifecycle, Enqueuer& enqueuer,
                                                const EnqueueCommand& command);

}  // namespace penstock::broker::result_cache

#endif  // PENSTOCK_BROKER_CORE_RESULT_CACHE_ENQUEUE_H_

#ifndef PENSTOCK_WORKER_RELAY_REDIS_LIST_SOURCE_H_
#define PENSTOCK_WORKER_RELAY_REDIS_LIST_SOURCE_H_

#include "absl/status/status.h"
#include "worker/relay/redis/config.h"

namespace penstock::relay::redis {

// Drains a list exactly once. A script moves a batch of items to an in-flight list and gives it a random id. The cursor
// holds that id and the number of items enqueued, and the batch is deleted only when the cursor covers all of it.
// The cursor and Redis both count the items, which shows when either side has lost writes.
absl::Status RelayList(const SourceOptions& options, SourceContext& context);

}  // namespace penstock::relay::redis

#endif  // PENSTOCK_WORKER_RELAY_REDIS_LIST_SOURCE_H_

#ifndef PENSTOCK_WORKER_RELAY_REDIS_STREAM_SOURCE_H_
#define PENSTOCK_WORKER_RELAY_REDIS_STREAM_SOURCE_H_

#include "absl/status/status.h"
#include "worker/relay/redis/config.h"

namespace penstock::relay::redis {

// Reads a stream exactly once, without changing it. Entry ids are not consecutive, so gaps are found by comparing the
// cursor's count of entries with the stream's.
absl::Status RelayStream(const SourceOptions& options, SourceContext& context);

}  // namespace penstock::relay::redis

#endif  // PENSTOCK_WORKER_RELAY_REDIS_STREAM_SOURCE_H_

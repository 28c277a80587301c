#ifndef PENSTOCK_BROKER_CORE_USAGE_BUCKETS_H_
#define PENSTOCK_BROKER_CORE_USAGE_BUCKETS_H_

// The bytes of the history by bucket and queue. They let a bucket expire without being read.

#include <cstdint>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::usage {

// Counts context.history. Call it once per batch, before the builders are finished.
void CountNewHistory(CoreContext& context);

// Adds (`sign` 1) or subtracts (-1) a stored history record.
void CountStoredHistory(CoreContext& context, std::string_view key, std::string_view value, int sign);

// Subtracts the buckets up to `last`. Returns false if some remain for the next batch.
bool ExpireBuckets(CoreContext& context, uint32_t last);

struct BucketBytes {
  uint32_t bucket = 0;
  QueueId queue;
  int64_t bytes = 0;
};
absl::StatusOr<BucketBytes> DecodeBucketBytes(std::string_view key, std::string_view value);

}  // namespace penstock::broker::usage

#endif  // PENSTOCK_BROKER_CORE_USAGE_BUCKETS_H_

#ifndef PENSTOCK_BROKER_CORE_RESULT_CACHE_RESTORE_H_
#define PENSTOCK_BROKER_CORE_RESULT_CACHE_RESTORE_H_

#include "absl/status/status.h"
#include "broker/storage/commit_batch.h"
#include "broker/storage/keys.h"
#include "broker/storage/store.h"

namespace penstock::broker::result_cache {

// Invalidates the cache of each restored queue, because the lost commits may include invalidations.
absl::Status InvalidateRestored(const StoreReader& store, const Keys& keys, CommitBatch* batch);

}  // namespace penstock::broker::result_cache

#endif  // PENSTOCK_BROKER_CORE_RESULT_CACHE_RESTORE_H_

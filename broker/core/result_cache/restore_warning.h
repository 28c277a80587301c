#ifndef PENSTOCK_BROKER_CORE_RESULT_CACHE_RESTORE_WARNING_H_
#define PENSTOCK_BROKER_CORE_RESULT_CACHE_RESTORE_WARNING_H_

#include "absl/status/status.h"
#include "broker/storage/commit_batch.h"
#include "broker/storage/keys.h"
#include "broker/storage/store.h"

namespace penstock::broker::result_cache {

inline constexpr char kRestoredCacheWarning[] = "restored-cache";

// Adds a warning to each restored queue that has cache entries, because the lost commits may include invalidations.
absl::Status WarnOfRestore(const StoreReader& store, const Keys& keys, Time now, CommitBatch* batch);

}  // namespace penstock::broker::result_cache

#endif  // PENSTOCK_BROKER_CORE_RESULT_CACHE_RESTORE_WARNING_H_

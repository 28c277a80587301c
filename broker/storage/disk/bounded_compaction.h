#ifndef PENSTOCK_BROKER_STORAGE_DISK_BOUNDED_COMPACTION_H_
#define PENSTOCK_BROKER_STORAGE_DISK_BOUNDED_COMPACTION_H_

#include <atomic>
#include <cstddef>

#include "absl/status/status.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "broker/storage/reclaim_plan.h"

namespace penstock::broker {

// Compacts a key range, or the whole column family if `range` is null. The size of the output cannot be known in
// advance, so the compaction is cancelled with ResourceExhausted once it has taken half of the free disk space.
absl::Status CompactWithinFreeSpace(const RocksDbView& store, size_t family, const Rewrite* range,
                                    const std::atomic<bool>& stopped);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_BOUNDED_COMPACTION_H_

#ifndef PENSTOCK_BROKER_COMPACTION_TABLES_H_
#define PENSTOCK_BROKER_COMPACTION_TABLES_H_

#include <atomic>
#include <cstddef>
#include <cstdint>

#include "absl/status/status.h"
#include "broker/storage/disk/rocksdb_store.h"

namespace penstock::broker::compaction {

// Rewrites the table files of a column family, so that none has a key or value that was deleted or overwritten up to
// RocksDB's `sequence`. REQUIRES: those writes are flushed, and no older snapshot exists.
absl::Status RewriteTables(const RocksDbView& store, size_t family, uint64_t sequence,
                           const std::atomic<bool>& stopped);

}  // namespace penstock::broker::compaction

#endif  // PENSTOCK_BROKER_COMPACTION_TABLES_H_

#ifndef PENSTOCK_BROKER_STORAGE_DISK_ROCKSDB_OPTIONS_H_
#define PENSTOCK_BROKER_STORAGE_DISK_ROCKSDB_OPTIONS_H_

// How RocksDB is tuned, with the reasons in the .cc file. Private to the RocksDB store.

#include <array>
#include <memory>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "rocksdb/db.h"

namespace penstock::broker {

// The whole database's options. Opening decides about create_if_missing and listeners.
rocksdb::DBOptions MakeDbOptions(const RocksDbStoreOptions& options, const std::shared_ptr<rocksdb::Cache>& cache);

// For looking into a database without changing anything in its folder, RocksDB's log file included. Shows it as it is
// up to the first damage of the write-ahead log.
rocksdb::DBOptions MakeReadOnlyDbOptions(rocksdb::Env* env);

// RocksDB's names of the families, in the order of their numbers. Every database has "default".
inline constexpr std::array<const char*, kFamilyCount> kFamilyNames = {"default", "blocks",  "deltas", "tasks",
                                                                       "index",   "history", "files"};

// The families in the order of their numbers.
std::vector<rocksdb::ColumnFamilyDescriptor> MakeFamilies(const RocksDbStoreOptions& options,
                                                          const std::shared_ptr<rocksdb::Cache>& cache);

// RocksDB's views of bytes and ours.
inline rocksdb::Slice ToSlice(std::string_view bytes) { return {bytes.data(), bytes.size()}; }
inline std::string_view ToView(const rocksdb::Slice& slice) { return {slice.data(), slice.size()}; }

// Our status for RocksDB's: NotFound, DataLoss for corruption, ResourceExhausted for a full disk, InvalidArgument;
// Unavailable for all others.
absl::Status ToStatus(const rocksdb::Status& status);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_ROCKSDB_OPTIONS_H_

#ifndef PENSTOCK_BROKER_STORAGE_DISK_ROCKSDB_STORE_H_
#define PENSTOCK_BROKER_STORAGE_DISK_ROCKSDB_STORE_H_

// The store on disk: RocksDB 7.8, one column family a Family. No RocksDB header is needed to use it.
//
// Errors of commits: ResourceExhausted when the disk is full, DataLoss when RocksDB has met damage (a compaction,
// mostly), Unavailable for the others. What failed may still be found when the store is opened anew. A read through the
// store itself that the operating system fails (not one that finds damage, nor one of a snapshot) ends commits, too:
// whoever decides what is committed must not take "cannot be read just now" for "is not there".
//
// Destroying the store waits for its snapshots to be released.

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/storage/store.h"

namespace rocksdb {
class ColumnFamilyHandle;
class DB;
class Env;
}  // namespace rocksdb

namespace penstock::broker {

struct RocksDbStoreOptions {
  // The database's folder (DataDir::db_path). Made if its parent exists.
  std::string path;
  // Blocks read from disk that are kept, with the index and filter blocks of the files; memtables are charged to it
  // too.
  size_t block_cache_bytes = size_t{128} << 20;
  // So much of the disk is left to others by what may be lost at any time (Scratch).
  uint64_t scratch_spares = uint64_t{1} << 30;
  // All memtables together. A family's memtable is written out at a third of it at most.
  size_t memtable_bytes = size_t{96} << 20;
  // Above it the oldest memtables are written out. Bounds what a start has to replay (64 MiB: 0.3 to 0.7 s).
  uint64_t wal_bytes = uint64_t{64} << 20;
  // For how long log files that are not needed any more are kept in `archive/`, for backups to fetch them. 0: not at
  // all.
  uint64_t keep_logs_seconds = 0;
  int open_files = 512;
  bool compactions = true;
  // For fault tests: where files are written. Not owned. Default: the operating system.
  rocksdb::Env* env = nullptr;
};

// What opening found. For logs and metrics.
struct OpenReport {
  // See wal_recovery.h. 1: the log was whole. 2: damaged only where it is not needed any more. 3: an unsynced tail was
  // cut.
  int step = 1;
  uint64_t wal_files = 0;
  uint64_t wal_bytes = 0;
  uint64_t dropped_bytes = 0;
  std::string dropped_from;  // file and offset
  // Of the MANIFEST's unsynced tail; see manifest_recovery.h.
  uint64_t manifest_dropped_bytes = 0;
  // The last sequence number (RocksDB's) that the log has, or proves to have been on disk.
  uint64_t last_sequence = 0;
};

// Opens the database, or makes a new one. DataLoss if confirmed data is damaged: restore a backup. ResourceExhausted if
// the disk is full, Unavailable if the folder cannot be used. `report` may be null.
absl::StatusOr<std::unique_ptr<Store>> OpenRocksDbStore(const RocksDbStoreOptions& options, OpenReport* report);

// The store of a stopped broker, for looking: shows what the broker would find at its start, and changes nothing in the
// folder, not even RocksDB's own files. Every commit fails with FailedPrecondition. DataLoss if confirmed data is
// damaged, as the broker would say; with `damaged_too` it is opened all the same, and shows what stands before the
// damage. REQUIRES: nobody writes to it meanwhile (DataDir::OpenReadOnly).
absl::StatusOr<std::unique_ptr<Store>> OpenReadOnlyStore(const std::string& db_path, bool damaged_too);

// ResourceExhausted if a full disk has stopped a store from OpenRocksDbStore until it is reopened; otherwise OK. A
// background write can cause this while nothing is committed.
absl::Status CheckStoppedByFullDisk(const Store& store);

// For a store that is known to be corrupt: a compaction that reads the corruption would stop all commits.
absl::Status DisableCompactions(Store& store);

// What is beneath a store that OpenRocksDbStore made; nothing beneath any other.
struct RocksDbView {
  rocksdb::DB* db = nullptr;
  std::vector<rocksdb::ColumnFamilyHandle*> families;  // in the order of their numbers
  // How many deletions commits have brought to each since the store was opened. A range counts as one.
  const std::array<std::atomic<uint64_t>, kFamilyCount>* deletions = nullptr;
};
RocksDbView ViewOf(Store& store);
inline rocksdb::DB* DatabaseOf(Store& store) { return ViewOf(store).db; }

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_ROCKSDB_STORE_H_

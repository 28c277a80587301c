#ifndef PENSTOCK_BROKER_STORAGE_DISK_IO_ERROR_GUARD_H_
#define PENSTOCK_BROKER_STORAGE_DISK_IO_ERROR_GUARD_H_

// Reports I/O errors to RocksDB only at calls where it handles them.
//
// Debian builds RocksDB 7.8 with assertions, and these fail after an I/O error:
//
//   WritableFileWriter::Sync                      a closed WAL is synced again after a failed sync
//   MemTable::ConstructFragmentedRangeTombstones  a memtable is sealed again after a failed WAL switch
//   CompactionJob::UpdateCompactionJobStats       the empty output of a compaction cannot be written
//   WalManager::PurgeObsoleteWALFiles             the WAL archive cannot be listed
//   WalManager::GetSortedWalFiles                 the WAL archive cannot be accessed
//
// The guard therefore applies these rules:
//
// - The first WAL error is permanent, and no WAL is written after it. Writes fail at the current WAL. Flushes and
//   compactions fail at the directory sync that precedes their MANIFEST update. A WAL switch never fails.
// - An error in writing a table file is reported when RocksDB verifies the file, before it adds it to the MANIFEST.
// - A WAL archive that cannot be accessed or listed appears empty, which postpones its cleanup.
// - A live WAL that cannot be accessed appears to exist, so that a backup fails instead of omitting it.
//
// rocksdb_io_error_test.cc checks the behaviour of RocksDB that these rules rely on.

#include <functional>
#include <memory>
#include <string>

#include "rocksdb/env.h"

namespace penstock::broker {

// An environment for one opening of the database in `db_path`. `base` must outlive it. `on_wal_error` receives the
// first WAL error, on any thread, before any write fails because of it; the write's own status does not classify the
// error. A query of the free space fails unless `admit_space_query` returns true.
std::unique_ptr<rocksdb::Env> NewIoErrorGuard(rocksdb::Env* base, const std::string& db_path,
                                              std::function<void(const rocksdb::Status&)> on_wal_error,
                                              std::function<bool()> admit_space_query);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_IO_ERROR_GUARD_H_

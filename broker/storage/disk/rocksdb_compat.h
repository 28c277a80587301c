#ifndef PENSTOCK_BROKER_STORAGE_DISK_ROCKSDB_COMPAT_H_
#define PENSTOCK_BROKER_STORAGE_DISK_ROCKSDB_COMPAT_H_

#include <memory>
#include <utility>

#include "rocksdb/db.h"
#include "rocksdb/version.h"

#if ROCKSDB_MAJOR >= 8
#include "rocksdb/advanced_cache.h"
#endif

namespace penstock::broker {

// The output parameter of DB::Open.
#if ROCKSDB_MAJOR >= 10
using OpenedDb = std::unique_ptr<rocksdb::DB>;
inline std::unique_ptr<rocksdb::DB> TakeDb(OpenedDb& db) { return std::move(db); }
#else
using OpenedDb = rocksdb::DB*;
inline std::unique_ptr<rocksdb::DB> TakeDb(OpenedDb& db) {
  return std::unique_ptr<rocksdb::DB>(std::exchange(db, nullptr));
}
#endif

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_ROCKSDB_COMPAT_H_

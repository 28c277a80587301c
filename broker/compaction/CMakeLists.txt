penstock_library(penstock_compaction
  SOURCES COLD compactor.cc files.cc tables.cc
  DEPENDS penstock_records penstock_rocksdb_store
  PRIVATE_DEPENDS penstock_member RocksDB::rocksdb-shared)

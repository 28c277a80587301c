# The decisions need neither RocksDB nor gRPC.
penstock_library(penstock_replica
  SOURCES followers.cc record_watch.cc replica.cc
  DEPENDS penstock_model)

penstock_library(penstock_log_files
  SOURCES log_files.cc
  DEPENDS penstock_rocksdb_store
  PRIVATE_DEPENDS RocksDB::rocksdb-shared)

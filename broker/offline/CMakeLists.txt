# What penstock-broker does with the folder of a broker that is stopped.
penstock_library(penstock_offline
  SOURCES COLD active_directory.cc pause_work.cc repair.cc restore.cc restore_plan.cc verify.cc
  DEPENDS penstock_core penstock_rocksdb_store
  PRIVATE_DEPENDS RocksDB::rocksdb-shared)
target_include_directories(penstock_offline SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})

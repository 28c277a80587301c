penstock_library(penstock_cluster_world
  SOURCES cluster_world.cc random_faults.cc
  DEPENDS penstock_replica penstock_common absl::function_ref)

penstock_test(replica_test SOURCES replica_test.cc DEPENDS penstock_cluster_world LABELS quick reliability)

penstock_test(log_files_test
  SOURCES log_files_test.cc ${PROJECT_SOURCE_DIR}/tests/support/power_loss_fs.cc
  DEPENDS penstock_log_files RocksDB::rocksdb-shared
  LABELS quick reliability)

penstock_program(steady_load SOURCES steady_load.cc DEPENDS penstock_client penstock_worker)

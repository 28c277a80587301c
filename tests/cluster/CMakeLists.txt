penstock_library(penstock_cluster_world
  SOURCES cluster_world.cc random_faults.cc
  DEPENDS penstock_replica penstock_common absl::function_ref)

penstock_test(replica_test SOURCES replica_test.cc DEPENDS penstock_cluster_world LABELS quick reliability)

penstock_test(log_files_test
  SOURCES log_files_test.cc ${PROJECT_SOURCE_DIR}/tests/support/power_loss_fs.cc
  DEPENDS penstock_log_files RocksDB::rocksdb-shared
  LABELS quick reliability)

penstock_test(member_parts_test SOURCES member_parts_test.cc routing_test.cc DEPENDS penstock_member penstock_routing LABELS quick)

# Real brokers and a real etcd.
penstock_program(steady_load SOURCES steady_load.cc DEPENDS penstock_client penstock_worker)
penstock_unoptimised(steady_load)
add_test(NAME cluster_run_book COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run_book_test.py)
add_test(NAME cluster_partitions COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/partitions_test.py)
add_test(NAME cluster_faults COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/faults.py --faults 39)
add_test(NAME cluster_partition_faults COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/faults.py --partitions 2)
set_tests_properties(cluster_run_book cluster_partitions cluster_faults cluster_partition_faults PROPERTIES
  ENVIRONMENT PENSTOCK_BUILD=${PROJECT_BINARY_DIR} LABELS reliability SKIP_RETURN_CODE 77 TIMEOUT 1200)

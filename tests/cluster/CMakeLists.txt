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
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options AREA failover BUILDS programs steady_load REQUIRES etcd python-grpc LABELS reliability COST 60)
penstock_check(cluster_run_book COMMAND ${here}/run_book_test.py FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_partitions COMMAND ${here}/partitions_test.py FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_backups COMMAND ${here}/backups_test.py DEFAULT OwnDirectories Corruption FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_partition_changes COMMAND ${here}/partition_changes_test.py DEFAULT Patterns FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_faults COMMAND ${here}/faults.py DEFAULT --faults 4 --kinds kill pause cut lost_disk FULL --faults 39
  REQUIRES ip ${options})
penstock_check(cluster_partition_faults COMMAND ${here}/faults.py --partitions 2 FULL_ONLY REQUIRES ip ${options})

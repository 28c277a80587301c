penstock_library(penstock_cluster_world
  SOURCES cluster_world.cc random_faults.cc
  DEPENDS penstock_replica penstock_common absl::function_ref)

penstock_test(replica_test SOURCES lineage_test.cc replica_test.cc DEPENDS penstock_cluster_world LABELS quick reliability)
add_subdirectory(simulation)

penstock_test(log_files_test
  SOURCES log_files_test.cc
  DEPENDS penstock_log_files RocksDB::rocksdb-shared penstock_power_loss_fs
  LABELS quick reliability)

penstock_test(member_parts_test SOURCES member_parts_test.cc routing_test.cc zones_test.cc
  DEPENDS penstock_cluster_world penstock_member penstock_routing LABELS quick)
penstock_test(serving_check_test SOURCES serving_check_test.cc DEPENDS penstock_server LABELS quick)

# Real brokers and a real etcd.
penstock_program(steady_load SOURCES steady_load.cc DEPENDS penstock_client penstock_worker)
penstock_unoptimised(steady_load)
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options AREA failover BUILDS programs steady_load REQUIRES etcd python-grpc LABELS reliability COST 60)
penstock_check(cluster_ports COMMAND ${here}/ports_test.py FILTER unittest)
penstock_check(cluster_run_book COMMAND ${here}/run_book_test.py FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_recovery COMMAND ${here}/recovery_test.py DEFAULT Corruption Rollback Leaving
  FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_forwarding COMMAND ${here}/forwarding_test.py DEFAULT Quick FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_sessions COMMAND ${here}/sessions_test.py DEFAULT Sessions FILTER unittest ${options})
penstock_check(cluster_quarantine COMMAND ${here}/quarantine_test.py FILTER unittest ${options})
penstock_check(cluster_dns COMMAND ${here}/dns_test.py FULL_ONLY REQUIRES ip ${options})
penstock_check(cluster_partitions COMMAND ${here}/partitions_test.py FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_orchestration COMMAND ${here}/orchestration_test.py FULL_ONLY FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_stats COMMAND ${here}/stats_test.py FULL_ONLY FILTER unittest ${options})
penstock_check(cluster_metrics COMMAND ${here}/metrics_test.py FULL_ONLY FILTER unittest ${options})
penstock_check(cluster_backups COMMAND ${here}/backups_test.py DEFAULT OwnDirectories Corruption FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_restore COMMAND ${here}/restore_test.py DEFAULT Partitions Standalone Recovery FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_offsite COMMAND ${here}/offsite_test.py Directory FILTER unittest REQUIRES rclone ${options})
penstock_check(cluster_offsite_s3 COMMAND ${here}/offsite_test.py S3 BucketKey FULL_ONLY TIMEOUT 900 REQUIRES rclone micromamba ${options})
penstock_check(cluster_partition_changes COMMAND ${here}/partition_changes_test.py DEFAULT Patterns FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_placement COMMAND ${here}/placement_test.py IMPORTS features/workflows FILTER unittest ${options})
penstock_check(cluster_disks COMMAND ${here}/disks_test.py DEFAULT Quick FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_zones COMMAND ${here}/zones_test.py DEFAULT Drain FILTER unittest TIMEOUT 900 ${options})
penstock_check(cluster_faults COMMAND ${here}/faults.py DEFAULT --faults 4 --kinds kill pause cut lost_disk FULL --faults 42
  REQUIRES ip ${options})
penstock_check(cluster_combined_faults COMMAND ${here}/combined_faults.py
  DEFAULT --kinds corrupt:leader envelope:task etcd:restored_stale_empty operator:leave_stopped
  BUILDS penstock-chaos-actor penstock-histcheck REQUIRES ip TIMEOUT 7200 ${options})
penstock_check(cluster_partition_faults COMMAND ${here}/faults.py --partitions 2 FULL_ONLY REQUIRES ip ${options})
penstock_check(cluster_machines COMMAND ${here}/machines_test.py FULL_ONLY FILTER unittest TIMEOUT 5400
  REQUIRES root ip etcdctl openssl ${options})
# Its first run on a machine builds the old C++ libraries.
penstock_check(cluster_upgrade COMMAND ${here}/upgrade.py FULL_ONLY TIMEOUT 5400
  PROPERTIES FIXTURES_REQUIRED release_8c2ac4de RESOURCE_LOCK old_release_build ${options})
penstock_check(cluster_status COMMAND ${here}/status_test.py DEFAULT Basics FILTER unittest REQUIRES etcdctl ${options})
penstock_check(cluster_status_hosts COMMAND ${here}/status_hosts_test.py FULL_ONLY FILTER unittest REQUIRES ip ${options})
penstock_check(cluster_etcd_auth COMMAND ${here}/etcd_auth_test.py DEFAULT Basics FILTER unittest REQUIRES etcdctl ${options})
penstock_check(cluster_foreign_etcd COMMAND ${here}/foreign_etcd_test.py DEFAULT Basics FILTER unittest REQUIRES etcdctl ${options})
penstock_check(container_environment COMMAND ${here}/container_test.py FULL_ONLY AREA server BUILDS programs FILTER unittest
  REQUIRES root)
penstock_check(program_settings COMMAND ${here}/program_settings_test.py AREA worker BUILDS programs crashing_plugin FILTER unittest
  IMPORTS languages REQUIRES openssl)
penstock_check(keda_scaler COMMAND ${here}/keda_test.py FULL_ONLY REQUIRES go>=1.27 TIMEOUT 3600 ${options})

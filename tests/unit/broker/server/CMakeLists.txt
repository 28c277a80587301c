penstock_test(server_test
  SOURCES broker_metrics_test.cc certificate_watch_test.cc process_usage_test.cc self_probe_test.cc server_test.cc
  DEPENDS penstock_client penstock_server penstock_worker penstock_test_network penstock_gated_store
  LABELS quick)
penstock_test(backup_rotation_test
  SOURCES backup_rotation_test.cc
  DEPENDS penstock_backup
  LABELS quick)
penstock_test(disk_full_test
  SOURCES disk_full_test.cc ${PROJECT_SOURCE_DIR}/tests/support/small_disk.cc
  DEPENDS penstock_client penstock_server penstock_worker
  LABELS quick reliability)

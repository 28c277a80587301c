penstock_test(storage_test
  SOURCES applied_test.cc commit_batch_test.cc envelope_test.cc memory_store_test.cc reclaim_plan_test.cc
  DEPENDS penstock_storage penstock_gated_store
  LABELS quick tsan)

penstock_test(rocksdb_storage_test
  SOURCES ballast_test.cc data_dir_test.cc manifest_recovery_test.cc reclaimer_test.cc rocksdb_diary_test.cc
          rocksdb_io_error_test.cc rocksdb_store_test.cc rocksdb_watch_test.cc
          scratch_file_test.cc scrub_test.cc
          wal_recovery_test.cc wal_scan_test.cc
  DEPENDS penstock_rocksdb_store RocksDB::rocksdb-shared penstock_power_loss_fs
  LABELS quick
  COST 30 TIMEOUT 1200)

penstock_test(backup_storage_test
  SOURCES backup_repository_test.cc salvage_test.cc
  DEPENDS penstock_rocksdb_store
  LABELS quick reliability)

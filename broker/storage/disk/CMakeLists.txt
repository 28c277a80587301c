penstock_library(penstock_rocksdb_store
  SOURCES
    backup_content.cc
    backup_repository.cc
    ballast.cc
    bounded_compaction.cc
    data_dir.cc
    io_error_guard.cc
    log_archive.cc
    manifest_recovery.cc
    read_only_db.cc
    reclaimer.cc
    retained_logs.cc
    rocksdb_diary.cc
    rocksdb_options.cc
    rocksdb_store.cc
    rocksdb_watch.cc
    salvage.cc
    scrub.cc
    storage_check.cc
    storage_files.cc
    tolerant_scan.cc
    wal_commits.cc
    wal_recovery.cc
    wal_scan.cc
  DEPENDS penstock_storage
  PRIVATE_DEPENDS RocksDB::rocksdb-shared)

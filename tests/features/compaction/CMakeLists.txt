set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(compaction_standalone COMMAND ${here}/standalone_test.py DEFAULT --skip-slow ${options})
penstock_check(compaction_cluster COMMAND ${here}/cluster_test.py DEFAULT --skip-slow REQUIRES etcd COST 20 ${options})
penstock_check(compaction_watermark COMMAND unshare --mount ${here}/watermark_test.py FULL_ONLY REQUIRES root COST 60 ${options})

penstock_test(compaction_files_test
  SOURCES files_test.cc
  DEPENDS penstock_compaction RocksDB::rocksdb-shared
  LABELS quick)

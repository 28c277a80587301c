set(PENSTOCK_AREA storage)
penstock_test(store_conformance_test
  SOURCES store_conformance_test.cc
  DEPENDS penstock_storage penstock_rocksdb_store
  LABELS quick)

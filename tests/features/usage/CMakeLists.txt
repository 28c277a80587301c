set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(usage_stored_bytes COMMAND ${here}/stored_bytes_test.py LABELS quick ${options})
penstock_check(usage_retention COMMAND ${here}/retention_test.py LABELS quick ${options})
penstock_check(usage_cluster COMMAND ${here}/cluster_test.py FULL_ONLY REQUIRES etcd COST 15 ${options})
penstock_check(usage_upgrade COMMAND ${here}/upgrade_test.py FULL_ONLY
  PROPERTIES FIXTURES_REQUIRED release_7bab2374 ${options})

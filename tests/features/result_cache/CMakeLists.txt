set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(result_cache_api COMMAND ${here}/api_test.py LABELS quick ${options})
penstock_check(result_cache_features COMMAND ${here}/features_test.py FULL_ONLY COST 15 ${options})
penstock_check(result_cache_cluster COMMAND ${here}/cluster_test.py FULL_ONLY REQUIRES etcd COST 30 ${options})
# Builds the last release in the directory that cluster_upgrade uses, unless PENSTOCK_OLD_BIN names its programs.
penstock_check(result_cache_upgrade COMMAND ${here}/upgrade_test.py FULL_ONLY REQUIRES etcd TIMEOUT 5400
  PROPERTIES DEPENDS cluster_upgrade ${options})

set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(cursors_api COMMAND ${here}/api_test.py LABELS quick ${options})
penstock_check(cursors_features COMMAND ${here}/features_test.py FULL_ONLY COST 10 ${options})
penstock_check(cursors_cluster COMMAND ${here}/cluster_test.py FULL_ONLY REQUIRES etcd COST 30 ${options})
# Builds the last release in the directory that cluster_upgrade uses, unless PENSTOCK_OLD_BIN names its programs.
penstock_check(cursors_upgrade COMMAND ${here}/upgrade_test.py FULL_ONLY REQUIRES etcd TIMEOUT 5400
  PROPERTIES DEPENDS cluster_upgrade ${options})

set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(cursors_api COMMAND ${here}/api_test.py LABELS quick ${options})
penstock_check(cursors_health COMMAND ${here}/health_test.py DEFAULT --skip-slow LABELS quick ${options})
penstock_check(cursors_seek COMMAND ${here}/seek_test.py LABELS quick ${options})
penstock_check(cursors_features COMMAND ${here}/features_test.py COST 10 ${options})
penstock_check(cursors_cluster COMMAND ${here}/cluster_test.py FULL_ONLY REQUIRES etcd COST 30 ${options})
penstock_check(cursors_upgrade COMMAND ${here}/upgrade_test.py FULL_ONLY REQUIRES etcd
  PROPERTIES FIXTURES_REQUIRED release_ded253e ${options})

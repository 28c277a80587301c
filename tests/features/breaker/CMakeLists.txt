set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(breaker_api COMMAND ${here}/api_test.py LABELS quick ${options})
penstock_check(breaker_cluster COMMAND ${here}/cluster_test.py FULL_ONLY REQUIRES etcd COST 30 ${options})
penstock_check(breaker_compatibility COMMAND ${here}/compatibility_test.py FULL_ONLY REQUIRES etcd
  PROPERTIES FIXTURES_REQUIRED release_ded253e ${options})

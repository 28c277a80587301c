set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(result_cache_api COMMAND ${here}/api_test.py LABELS quick ${options})
penstock_check(result_cache_headers COMMAND ${here}/headers_test.py DEFAULT --skip-slow LABELS quick ${options})
penstock_check(result_cache_stored_keys COMMAND ${here}/stored_keys_test.py FULL_ONLY
  PROPERTIES FIXTURES_REQUIRED release_7bab2374 ${options})
penstock_check(result_cache_features COMMAND ${here}/features_test.py DEFAULT --skip-slow COST 15 ${options})
penstock_check(result_cache_cluster COMMAND ${here}/cluster_test.py FULL_ONLY REQUIRES etcd COST 30 ${options})
penstock_check(result_cache_leadership COMMAND ${here}/leadership_test.py FULL_ONLY REQUIRES etcd etcdctl COST 45 ${options})

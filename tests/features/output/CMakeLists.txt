set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(output_api COMMAND ${here}/api_test.py LABELS quick ${options})
penstock_check(output_events COMMAND ${here}/events_test.py LABELS quick ${options})
penstock_check(output_programs COMMAND ${here}/programs_test.py DEFAULT --skip-slow LABELS quick ${options}
  BUILDS test_lambda_plugin)
penstock_check(output_storage COMMAND ${here}/storage_test.py LABELS quick ${options})
penstock_check(output_readers COMMAND ${here}/readers_test.py FULL_ONLY COST 70 ${options})
penstock_check(output_cluster COMMAND ${here}/cluster_test.py FULL_ONLY REQUIRES etcd COST 30 ${options})

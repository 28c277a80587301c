penstock_test(events_simulation_test
  SOURCES simulation_test.cc
  DEPENDS penstock_api penstock_test_core
  LABELS quick reliability)
target_include_directories(events_simulation_test SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
penstock_check(events_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=300 $<TARGET_FILE:events_simulation_test>
  BUILDS events_simulation_test LABELS reliability COST 30)

set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(run ${CMAKE_COMMAND} -E env PYTHONPATH=${here}/../web:${here}/../cluster:${here}/../workflows)
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(events_api COMMAND ${run} ${here}/api_test.py LABELS quick ${options})
penstock_check(events_features COMMAND ${run} ${here}/features_test.py FULL_ONLY COST 10 ${options})
penstock_check(events_cluster COMMAND ${run} ${here}/cluster_test.py FULL_ONLY REQUIRES etcd COST 30 ${options})

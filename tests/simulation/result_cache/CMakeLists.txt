penstock_test(result_cache_test
  SOURCES core_test.cc simulation_test.cc
  DEPENDS penstock_api penstock_test_core
  LABELS quick reliability)
penstock_check(result_cache_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=300 ${PROJECT_BINARY_DIR}/tests/result_cache_test
  BUILDS result_cache_test LABELS reliability COST 30)

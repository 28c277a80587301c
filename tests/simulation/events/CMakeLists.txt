penstock_test(events_simulation_test
  SOURCES simulation_test.cc
  DEPENDS penstock_api penstock_test_core
  LABELS quick reliability)
penstock_check(events_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=300 ${PROJECT_BINARY_DIR}/tests/events_simulation_test
  BUILDS events_simulation_test LABELS reliability COST 30)

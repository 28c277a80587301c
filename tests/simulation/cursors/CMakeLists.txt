penstock_test(cursors_simulation_test
  SOURCES simulation_test.cc
  DEPENDS penstock_api penstock_test_core
  LABELS quick reliability)
penstock_check(cursors_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=300 ${PROJECT_BINARY_DIR}/tests/cursors_simulation_test
  BUILDS cursors_simulation_test LABELS reliability COST 30)

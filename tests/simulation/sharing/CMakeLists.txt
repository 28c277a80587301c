penstock_test(sharing_simulation_test
  SOURCES world.cc sharing_test.cc simulation_test.cc
  DEPENDS penstock_test_core
  LABELS quick reliability)

penstock_check(sharing_simulation_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=40 ${PROJECT_BINARY_DIR}/tests/sharing_simulation_test
  BUILDS sharing_simulation_test LABELS reliability COST 90)

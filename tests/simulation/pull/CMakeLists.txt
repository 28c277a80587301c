penstock_test(pull_simulation_test
  SOURCES oracle.cc simulation_test.cc
  DEPENDS penstock_test_core
  LABELS quick reliability)

# From 500 seeds on, a coverage point that is never reached fails the run.
penstock_check(pull_simulation_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=500 ${PROJECT_BINARY_DIR}/tests/pull_simulation_test
  BUILDS pull_simulation_test LABELS reliability COST 30)

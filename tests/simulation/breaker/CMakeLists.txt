penstock_test(breaker_test
  SOURCES circuit_test.cc simulation_test.cc
  DEPENDS penstock_test_core penstock_messages
  LABELS quick reliability)
penstock_check(breaker_simulation_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=500 ${PROJECT_BINARY_DIR}/tests/breaker_test --gtest_filter=BreakerSimulationTest.*
  BUILDS breaker_test LABELS reliability COST 30)

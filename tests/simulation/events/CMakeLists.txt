penstock_test(events_simulation_test
  SOURCES simulation_test.cc
  DEPENDS penstock_api penstock_test_core
  LABELS quick reliability)
target_include_directories(events_simulation_test SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
penstock_check(events_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=300 $<TARGET_FILE:events_simulation_test>
  BUILDS events_simulation_test LABELS reliability COST 30)

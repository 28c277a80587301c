penstock_library(penstock_scenario
  SOURCES script.cc script_bulk.cc script_edge.cc script_explain.cc script_schedules.cc script_tell.cc script_throttles.cc
  DEPENDS penstock_test_core penstock_api)
penstock_unoptimised(penstock_scenario)

penstock_test(scenario_test
  SOURCES scenario_test.cc
  DEPENDS penstock_scenario
  LABELS quick)

penstock_library(penstock_workflow_simulation
  SOURCES model.cc operator.cc oracle.cc specs.cc worker.cc world.cc
  DEPENDS penstock_recount penstock_core)

penstock_test(workflow_simulation_test
  SOURCES deferred_test.cc held_polls_test.cc history_test.cc precedence_test.cc progress_test.cc recovery_test.cc regression_test.cc simulation_test.cc
  DEPENDS penstock_workflow_simulation penstock_test_core
  LABELS quick reliability)

# From 1,000 seeds on, a coverage point that is never reached fails the run.
penstock_check(workflow_simulation_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=2000 ${PROJECT_BINARY_DIR}/tests/workflow_simulation_test --gtest_filter=WorkflowSimulationTest.*
  BUILDS workflow_simulation_test LABELS reliability COST 60)

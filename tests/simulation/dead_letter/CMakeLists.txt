penstock_test(fifo_batch_simulation_test
  SOURCES fifo_batch_test.cc metadata_test.cc
  DEPENDS penstock_workflow_simulation penstock_test_core
  LABELS quick reliability)
penstock_check(fifo_batch_simulation_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=300 ${PROJECT_BINARY_DIR}/tests/fifo_batch_simulation_test
  BUILDS fifo_batch_simulation_test LABELS reliability COST 30)

set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(run ${CMAKE_COMMAND} -E env PYTHONPATH=${here}/../web:${here}/../cluster:${here}/../workflows)
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(dead_letter_routing COMMAND ${run} ${here}/routing_test.py LABELS quick ${options})
penstock_check(dead_letter_move COMMAND ${run} ${here}/move_test.py FULL_ONLY LABELS quick ${options})
penstock_check(dead_letter_cluster COMMAND ${run} ${here}/cluster_test.py FULL_ONLY REQUIRES etcd COST 30 ${options})

penstock_test(fifo_batch_simulation_test
  SOURCES fifo_batch_test.cc metadata_test.cc
  DEPENDS penstock_workflow_simulation penstock_test_core
  LABELS quick reliability)
penstock_check(fifo_batch_simulation_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=300 $<TARGET_FILE:fifo_batch_simulation_test>
  BUILDS fifo_batch_simulation_test LABELS reliability COST 30)

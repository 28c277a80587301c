set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(deletion_tasks COMMAND ${here}/tasks_test.py LABELS quick ${options})
penstock_check(deletion_bulk COMMAND ${here}/bulk_test.py LABELS quick ${options})
penstock_check(deletion_all_queues COMMAND ${here}/all_queues_test.py LABELS quick ${options})
penstock_check(deletion_cluster COMMAND ${here}/cluster_test.py FULL_ONLY REQUIRES etcd COST 15 ${options})
penstock_check(deletion_upgrade COMMAND ${here}/upgrade_test.py FULL_ONLY
  PROPERTIES FIXTURES_REQUIRED release_7bab2374 ${options})

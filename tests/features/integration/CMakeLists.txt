penstock_test(daemons_test
  SOURCES daemons_test.cc programs_test.cc
  DEPENDS penstock_test_process penstock_client penstock_worker)
add_library(crashing_plugin MODULE crashing_plugin.cc)
target_include_directories(crashing_plugin PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(crashing_plugin PRIVATE penstock_options)
set_target_properties(crashing_plugin PROPERTIES PREFIX "" CXX_VISIBILITY_PRESET hidden)
add_dependencies(daemons_test penstock-broker penstock-worker penstock_report_plugin crashing_plugin)

penstock_test(keys_and_groups_test
  SOURCES keys_and_groups_test.cc
  DEPENDS penstock_client penstock_test_broker penstock_worker
  LABELS quick)

penstock_test(schedules_integration_test
  SOURCES schedules_test.cc
  DEPENDS penstock_cli penstock_client penstock_test_broker penstock_worker
  LABELS quick)

penstock_test(throttles_integration_test
  SOURCES throttles_test.cc
  DEPENDS penstock_cli penstock_client penstock_test_broker penstock_worker
  LABELS quick)

penstock_test(queues_integration_test
  SOURCES queues_test.cc
  DEPENDS penstock_client penstock_test_broker penstock_worker
  LABELS quick)

penstock_test(bench_test
  SOURCES bench_test.cc
  DEPENDS penstock_test_process)
add_dependencies(bench_test penstock penstock-broker)

penstock_test(connections_test
  SOURCES connections_test.cc
  DEPENDS penstock_test_process penstock_client penstock_worker penstock_test_network)
add_dependencies(connections_test penstock penstock-broker penstock-worker)

penstock_test(clock_test
  SOURCES clock_test.cc ../../support/wall_clock.cc
  DEPENDS penstock_client penstock_test_broker penstock_worker penstock_test_network)

penstock_test(edge_test
  SOURCES edge_test.cc
  DEPENDS penstock_test_process penstock_client penstock_test_network)
add_dependencies(edge_test penstock-broker)

# The API must be pleasant without our library: Debian's python3-grpcio and generated stubs.
penstock_check(python_example_test
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/python_example_test.sh $<TARGET_FILE:penstock-broker> $<TARGET_FILE:penstock-worker>
          ${PROJECT_SOURCE_DIR}
  BUILDS programs REQUIRES python-grpc)

penstock_test(examples_test
  SOURCES examples_test.cc
  DEPENDS penstock_test_process)
add_dependencies(examples_test bulk_example enqueueing_example explain_example handlers_example hello_worker maintenance_example penstock penstock-broker
                 queues_example retries_example schedule_example cache_example spool_example tenants throttle_example)

penstock_test(backup_test
  SOURCES backup_test.cc
  DEPENDS penstock_test_process penstock_client penstock_worker
  LABELS reliability)
add_dependencies(backup_test penstock penstock-broker)

penstock_test(retries_integration_test
  SOURCES retries_test.cc
  DEPENDS penstock_cli penstock_client penstock_test_broker penstock_proto
  LABELS quick)

penstock_test(explain_integration_test
  SOURCES explain_test.cc
  DEPENDS penstock_cli penstock_client penstock_test_broker penstock_worker
  LABELS quick)

penstock_test(fencing_test
  SOURCES fencing_test.cc
  DEPENDS penstock_test_process penstock_client penstock_worker_core PkgConfig::PENSTOCK_SQLITE penstock_test_network)
add_dependencies(fencing_test penstock-broker fenced_store)

penstock_test(bulk_integration_test
  SOURCES bulk_test.cc
  DEPENDS penstock_test_core penstock_cli penstock_client penstock_server penstock_worker penstock_core penstock_gated_store
  LABELS quick)

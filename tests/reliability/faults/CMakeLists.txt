# What faults of the storage do: docs/reference/reliability.md.

add_library(penstock_faults STATIC)
penstock_sources(penstock_faults ledger.cc power_loss_life.cc power_loss_tasks.cc power_loss_workflows.cc workload.cc)
target_link_libraries(penstock_faults PUBLIC penstock_recount penstock_engine penstock_rocksdb_store penstock_rpc penstock_records
                                             penstock_power_loss_fs
                                      PRIVATE penstock_options)
penstock_precompiled(penstock_faults program)

penstock_test(power_loss_test
  SOURCES power_loss_test.cc
  DEPENDS penstock_faults
  LABELS reliability
  COST 30 TIMEOUT 1200)

penstock_program(penstock-powerloss
  SOURCES power_loss_main.cc
  DEPENDS penstock_faults)
target_include_directories(penstock-powerloss SYSTEM PRIVATE ${CLI11_INCLUDE_DIR})

penstock_test(restore_test
  SOURCES restore_test.cc
  DEPENDS penstock_faults penstock_offline
  LABELS reliability)

# What a broker is loaded with. Never instrumented, and not fortified: it defines open() and the like itself.
add_library(penstock_fault_shim MODULE fault_shim.cc)
target_compile_features(penstock_fault_shim PRIVATE cxx_std_23)
target_compile_options(penstock_fault_shim PRIVATE -Wall -Wextra -Wshadow -Wno-unused-parameter -U_FORTIFY_SOURCE)
target_include_directories(penstock_fault_shim PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(penstock_fault_shim PRIVATE ${CMAKE_DL_LIBS})
set_target_properties(penstock_fault_shim PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

# Real brokers in processes of their own, whose files fail.
penstock_library(penstock_broker_faults
  SOURCES fault_points.cc fault_scenario.cc faulty_broker.cc flips.cc wire_client.cc
  DEPENDS penstock_faults penstock_proto penstock_project_paths penstock_test_process)
add_dependencies(penstock_broker_faults penstock_fault_shim penstock-broker)

foreach(test backup_power_test crash_test flip_test io_error_test)
  penstock_test(${test}
    SOURCES ${test}.cc
    DEPENDS penstock_broker_faults
    LABELS reliability
    COST 30 PROCESSORS 2 TIMEOUT 900)
endforeach()

penstock_program(penstock-faults
  SOURCES faults_main.cc
  DEPENDS penstock_broker_faults)
target_include_directories(penstock-faults SYSTEM PRIVATE ${CLI11_INCLUDE_DIR})
penstock_unoptimised(penstock_broker_faults penstock-faults penstock-powerloss)
penstock_tool(penstock-faults penstock-powerloss)
penstock_cold_code(penstock_faults)

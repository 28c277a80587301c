# More work than a broker can do: docs/reference/reliability.md.

# What a broker is loaded with, never instrumented.
add_library(penstock_slow_disk_shim MODULE slow_disk_shim.cc)
target_compile_features(penstock_slow_disk_shim PRIVATE cxx_std_23)
target_compile_options(penstock_slow_disk_shim PRIVATE -Wall -Wextra -Wshadow)
target_link_libraries(penstock_slow_disk_shim PRIVATE ${CMAKE_DL_LIBS})
set_target_properties(penstock_slow_disk_shim PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

penstock_program(penstock-overload
  SOURCES honest_worker.cc ledger.cc load.cc main.cc slow_broker.cc
  DEPENDS penstock_client penstock_proto penstock_project_paths penstock_grpc penstock_test_process)
target_include_directories(penstock-overload SYSTEM PRIVATE ${CLI11_INCLUDE_DIR})
add_dependencies(penstock-overload penstock-broker penstock_slow_disk_shim)
penstock_tool(penstock-overload)

# Callers that wait for a second give up when another test takes the processors.
penstock_check(overload COMMAND penstock-overload --seconds 6 FULL_ONLY BUILDS penstock-overload LABELS reliability PROPERTIES RUN_SERIAL ON)

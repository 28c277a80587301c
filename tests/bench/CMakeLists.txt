penstock_program(shares SOURCES shares.cc DEPENDS penstock_client penstock_worker)
penstock_tool(shares)
add_subdirectory(processes)
penstock_check(bench_report COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/report/report_test.py FILTER unittest IMPORTS bench/processes)
# It rebuilds the drivers of the Python, TypeScript and Go libraries.
penstock_check(bench_features COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/features/smoke_test.py FULL_ONLY FILTER unittest COST 400
  BUILDS programs language_driver REQUIRES python-venv node>=26 npm go>=1.27 IMPORTS languages)
set_tests_properties(bench_features PROPERTIES RESOURCE_LOCK "python;typescript;go")

# Instruction counts mean something with one compiler and its flags only: those of the preset dev, which sets this.
if(PENSTOCK_INSTRUCTION_BUDGET)
  find_path(VALGRIND_INCLUDE_DIR valgrind/callgrind.h REQUIRED)
  find_program(PENSTOCK_VALGRIND valgrind REQUIRED)
  find_package(Python3 REQUIRED COMPONENTS Interpreter)
  add_executable(instructions instructions.cc)
  set_target_properties(instructions PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
  target_include_directories(instructions PRIVATE ${PROJECT_SOURCE_DIR} SYSTEM ${VALGRIND_INCLUDE_DIR})
  target_link_libraries(instructions PRIVATE penstock_options penstock_core penstock_rpc penstock_rocksdb_store)
  penstock_prefer_optimized(instructions)
  penstock_tool(instructions)
  penstock_check(instruction_budget COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/instructions.py $<TARGET_FILE:instructions>
    FULL_ONLY BUILDS instructions COST 240 PROCESSORS 2)

  add_executable(idle_cost idle_cost.cc)
  set_target_properties(idle_cost PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
  target_include_directories(idle_cost PRIVATE ${PROJECT_SOURCE_DIR} SYSTEM ${VALGRIND_INCLUDE_DIR})
  target_link_libraries(idle_cost PRIVATE penstock_options penstock_core)
  penstock_tool(idle_cost)
  penstock_check(idle_instructions COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/idle_cost.py $<TARGET_FILE:idle_cost>
    FULL_ONLY BUILDS idle_cost COST 60)
endif()

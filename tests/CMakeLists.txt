# tests/README.md says what each folder is for.
include(PenstockTests)

# Targets that build everything a preset runs:
add_custom_target(quick_tests)  # what AddressSanitizer runs
add_custom_target(tsan_tests)   # what ThreadSanitizer runs: no gRPC, no RocksDB

# What tests name after BUILDS.
add_custom_target(programs)
add_dependencies(programs penstock penstock-broker penstock-worker penstock_report_plugin)
if(penstock_build_relay)
  add_dependencies(programs penstock-relay)
endif()
add_custom_target(installable)
add_dependencies(installable programs penstock_test_broker penstock_manuals)
add_custom_target(examples)
foreach(directory client/examples worker/examples)
  get_directory_property(examples DIRECTORY ${PROJECT_SOURCE_DIR}/${directory} BUILDSYSTEM_TARGETS)
  add_dependencies(examples ${examples})
endforeach()

penstock_library(penstock_project_paths SOURCES support/project_paths.cc)
target_compile_definitions(penstock_project_paths PRIVATE PENSTOCK_SOURCE_DIR="${PROJECT_SOURCE_DIR}"
                                                          PENSTOCK_BINARY_DIR="${PROJECT_BINARY_DIR}")
add_subdirectory(support)

if(PENSTOCK_FUZZ)
  add_subdirectory(fuzz)
  return()
endif()
foreach(area unit/common unit/broker unit/cli unit/client unit/worker conformance golden docs scenario checker simulation cluster integration faults fuzz mutations chaos hostile overload install bench languages web
             workflows dead_letter result_cache cursors events
             breaker pull push sqs artifacts portability monitoring profiling kubernetes libraries compat lint runner)
  add_subdirectory(${area})
endforeach()
if(penstock_build_relay)
  add_subdirectory(relay)
endif()

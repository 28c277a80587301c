# tests/README.md says what each folder is for. Targets that build everything a preset runs:
add_custom_target(quick_tests)  # what AddressSanitizer runs
add_custom_target(tsan_tests)   # what ThreadSanitizer runs: no gRPC, no RocksDB

penstock_library(penstock_project_paths SOURCES support/project_paths.cc)
target_compile_definitions(penstock_project_paths PRIVATE PENSTOCK_SOURCE_DIR="${PROJECT_SOURCE_DIR}"
                                                          PENSTOCK_BINARY_DIR="${PROJECT_BINARY_DIR}")
add_subdirectory(support)

if(PENSTOCK_FUZZ)
  add_subdirectory(fuzz)
  return()
endif()
foreach(area unit/common unit/broker unit/cli unit/client unit/worker conformance golden docs scenario checker simulation cluster integration faults fuzz mutations chaos hostile overload install bench languages web)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${area}/CMakeLists.txt)
    add_subdirectory(${area})
  endif()
endforeach()

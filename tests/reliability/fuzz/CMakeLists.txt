# Fuzzing: tests/README.md. Each target is one file with a LLVMFuzzerTestOneInput. With PENSTOCK_FUZZ (preset fuzz) it is
# a program for libFuzzer, in bin/fuzz; otherwise fuzz_test runs all of them over the corpora.
set(fuzz_targets "")
set(fuzz_sources "")
set(fuzz_libraries "")

# penstock_fuzz(NAME SOURCES... DEPENDS...): NAME_fuzz.cc and what else it has, with the corpus in corpus/NAME.
function(penstock_fuzz name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPENDS" ${ARGN})
  if(PENSTOCK_FUZZ)
    add_executable(${name}_fuzz ${name}_fuzz.cc ${ARG_SOURCES})
    set_target_properties(${name}_fuzz PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin/fuzz)
    target_link_libraries(${name}_fuzz PRIVATE penstock_options ${ARG_DEPENDS})
    target_link_options(${name}_fuzz PRIVATE -fsanitize=fuzzer)
    target_include_directories(${name}_fuzz PRIVATE ${PROJECT_SOURCE_DIR})
    add_dependencies(fuzzers ${name}_fuzz)
  else()
    set(fuzz_sources ${fuzz_sources} ${name}_fuzz.cc ${ARG_SOURCES} PARENT_SCOPE)
    set(fuzz_libraries ${fuzz_libraries} ${ARG_DEPENDS} PARENT_SCOPE)
  endif()
  set(fuzz_targets ${fuzz_targets} ${name} PARENT_SCOPE)
endfunction()

if(PENSTOCK_FUZZ)
  add_custom_target(fuzzers)
endif()
add_custom_target(make_corpus COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/make_corpus.py)  # writes the corpora anew
penstock_fuzz(api
  SOURCES api_methods.cc api_world.cc ${PROJECT_SOURCE_DIR}/tests/simulation/scenario/script_edge.cc
  DEPENDS penstock_rpc penstock_test_core GTest::gtest)
penstock_fuzz(cron DEPENDS penstock_common)
penstock_fuzz(http DEPENDS penstock_http)
penstock_fuzz(json DEPENDS penstock_web)
penstock_fuzz(junit DEPENDS penstock_report)
penstock_fuzz(records DEPENDS penstock_core)
penstock_fuzz(report_request DEPENDS penstock_report)
penstock_fuzz(sqs DEPENDS penstock_sqs_http)
penstock_fuzz(stored DEPENDS penstock_core)
penstock_fuzz(wal DEPENDS penstock_rocksdb_store)
penstock_fuzz(web DEPENDS penstock_web)
penstock_fuzz(where DEPENDS penstock_rpc)
penstock_fuzz(work DEPENDS penstock_rpc)
penstock_fuzz(yaml DEPENDS penstock_broker_options)

if(NOT PENSTOCK_FUZZ)
  # The targets form one translation unit, which appends each file's path to these names.
  set(PENSTOCK_UNITY_LOCAL_NAMES LLVMFuzzerTestOneInput IsRefusal kLimits)
  set(fuzz_header "#define FUZZ_TARGETS(X)")
  foreach(name ${fuzz_targets})
    set(entry LLVMFuzzerTestOneInput_tests_reliability_fuzz_${name}_fuzz_cc)
    set(fuzz_header "#define Fuzz_${name} ${entry}\n${fuzz_header} X(${name})")
    if(NOT PENSTOCK_UNITY)
      set_source_files_properties(${name}_fuzz.cc PROPERTIES COMPILE_DEFINITIONS LLVMFuzzerTestOneInput=${entry})
    endif()
  endforeach()
  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/generated/tests/reliability/fuzz/fuzz_targets.h CONTENT "@fuzz_header@\n" @ONLY)
  penstock_test(fuzz_test
    SOURCES ${fuzz_sources} fuzz_test.cc
    DEPENDS ${fuzz_libraries} penstock_common
    LABELS quick reliability)
endif()

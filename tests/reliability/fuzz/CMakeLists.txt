# Fuzzing: tests/README.md. Each target is one file with a LLVMFuzzerTestOneInput. With PENSTOCK_FUZZ (preset fuzz) it is
# a program for libFuzzer, in bin/fuzz; otherwise fuzz_test runs all of them over the corpora.
set(fuzz_targets "")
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
    add_library(${name}_fuzz OBJECT)
    penstock_sources(${name}_fuzz ${name}_fuzz.cc ${ARG_SOURCES})
    target_compile_definitions(${name}_fuzz PRIVATE LLVMFuzzerTestOneInput=Fuzz_${name})
    target_link_libraries(${name}_fuzz PRIVATE penstock_options ${ARG_DEPENDS})
    target_include_directories(${name}_fuzz PRIVATE ${PROJECT_SOURCE_DIR})
    penstock_unoptimised(${name}_fuzz)
    set(fuzz_libraries ${fuzz_libraries} ${name}_fuzz ${ARG_DEPENDS} PARENT_SCOPE)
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
  list(TRANSFORM fuzz_targets REPLACE "(.+)" "X(\\1)" OUTPUT_VARIABLE fuzz_list)
  list(JOIN fuzz_list " " fuzz_list)
  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/generated/tests/reliability/fuzz/fuzz_targets.h CONTENT "#define FUZZ_TARGETS(X) @fuzz_list@\n" @ONLY)
  penstock_test(fuzz_test
    SOURCES fuzz_test.cc
    DEPENDS ${fuzz_libraries} penstock_common
    LABELS quick reliability)
endif()

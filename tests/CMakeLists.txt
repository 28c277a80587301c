# tests/README.md says what each folder is for.
include(PenstockTests)

# Targets that build everything a preset runs:
add_custom_target(quick_tests)  # what AddressSanitizer runs
add_custom_target(tsan_tests)   # what ThreadSanitizer runs: no gRPC, no RocksDB

# What tests name after BUILDS.
add_custom_target(programs)
add_dependencies(programs penstock penstock-broker penstock-worker penstock_report_plugin report_demo)
if(penstock_build_relay)
  add_dependencies(programs penstock-relay)
endif()
add_custom_target(installable)
add_dependencies(installable programs penstock_test_broker penstock_testing penstock_manuals)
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
  add_subdirectory(reliability/fuzz)
  return()
endif()

include(programs.cmake)

# add_suites(GROUP NAME...): adds the directories GROUP/NAME.
function(add_suites group)
  foreach(name ${ARGN})
    add_subdirectory(${group}/${name})
  endforeach()
endfunction()

foreach(directory bench cluster compat languages lint runner simulation)
  add_subdirectory(${directory})
endforeach()
add_suites(unit common broker cli client worker conformance)
add_suites(simulation scenario breaker cursors dead_letter events result_cache)
add_suites(features admin breaker celery compaction costs cursors dead_letter deletion events files growth integration lookup oidc operations output producers pull push quotas releases replay result_cache sqs timeouts typed uids usage web worker_files workflows)
add_suites(reliability chaos checker faults fuzz hostile memory mutations overload soak)
add_suites(release artifacts docs install kubernetes monitoring portability profiling)
add_suites(compat golden)
add_suites(languages libraries)
if(penstock_build_relay)
  add_suites(features relay)
else()
  set(reason "PENSTOCK_BUILD_RELAY is OFF")
  if(missing_for_relay)
    set(reason "needs ${missing_for_relay}")
  endif()
  penstock_check(relay COMMAND sh -c "echo 'penstock-relay is not built: ${reason}' && exit 77" AREA relay)
endif()

# These spend their time in the product's code, which runs half as fast with the tests' unoptimized copies of templates.
penstock_prefer_optimized(cluster_simulation_test core_tests mixed_simulation_test model_tests penstock-sim replica_test simulation_test
                          storage_tests)

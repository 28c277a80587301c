penstock_library(penstock_simulation
  SOURCES coverage.cc door_script.cc shrink.cc sim_broker.cc sim_bulk.cc sim_config.cc sim_files.cc sim_operator.cc sim_producer.cc
          sim_schedules.cc sim_searches.cc sim_store.cc sim_tasks.cc sim_worker.cc sim_world.cc sim_world_end.cc
  UNIT    resilience/cache_oracle.cc resilience/circuit_oracle.cc resilience/workload.cc
  DEPENDS penstock_recount penstock_engine penstock_core penstock_api penstock_histcheck_rules)

penstock_program(penstock-sim SOURCES main.cc DEPENDS penstock_simulation)
target_include_directories(penstock-sim SYSTEM PRIVATE ${CLI11_INCLUDE_DIR})
penstock_unoptimised(penstock-sim)

penstock_test(simulation_test
  SOURCES simulation_test.cc ${PROJECT_SOURCE_DIR}/tests/support/tsan_suppressions.cc
  DEPENDS penstock_scenario penstock_simulation
  LABELS quick reliability tsan)

# From 2,000 seeds on, a coverage point that is never reached fails the run.
penstock_check(simulation_seeds COMMAND penstock-sim --jobs 2 --shrink DEFAULT --seeds 2000 FULL --seeds 20000
  BUILDS penstock-sim LABELS reliability COST 40 PROCESSORS 2)

set(PENSTOCK_AREA simulation)
add_subdirectory(workflows)
add_subdirectory(pull)
add_subdirectory(sharing)
add_subdirectory(mixed)

penstock_library(penstock_simulation
  SOURCES coverage.cc door_script.cc shrink.cc sim_broker.cc sim_bulk.cc sim_config.cc sim_files.cc sim_operator.cc sim_producer.cc
          sim_schedules.cc sim_searches.cc sim_store.cc sim_tasks.cc sim_worker.cc sim_world.cc
  DEPENDS penstock_recount penstock_engine penstock_core penstock_api penstock_histcheck_rules)

penstock_program(penstock-sim SOURCES main.cc DEPENDS penstock_simulation)
target_include_directories(penstock-sim SYSTEM PRIVATE ${CLI11_INCLUDE_DIR})
penstock_unoptimised(penstock-sim)

penstock_test(simulation_test
  SOURCES simulation_test.cc ${PROJECT_SOURCE_DIR}/tests/support/tsan_suppressions.cc
  DEPENDS penstock_scenario penstock_simulation
  LABELS quick reliability tsan)

# At most three minutes on two cores: 20,000 worlds where it is optimised and the machine is not busy, a few elsewhere.
if(CMAKE_BUILD_TYPE STREQUAL "Debug")
  set(sim_seeds 300)
else()
  set(sim_seeds 20000)
endif()
set(PENSTOCK_SIM_SEEDS ${sim_seeds} CACHE STRING "Worlds that the test simulation_seeds runs")
add_test(NAME simulation_seeds
  COMMAND penstock-sim --seeds ${PENSTOCK_SIM_SEEDS} --seconds 60 --jobs 2 --shrink)
set_tests_properties(simulation_seeds PROPERTIES LABELS reliability TIMEOUT 1800 PROCESSORS 2)

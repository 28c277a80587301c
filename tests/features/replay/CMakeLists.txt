# Random durable handlers in every library. See README.md.
set(here ${CMAKE_CURRENT_SOURCE_DIR})
penstock_check(replay_oracle COMMAND python3 ${here}/oracle_test.py FILTER unittest)
penstock_check(replay_trial COMMAND python3 ${here}/trial_test.py FILTER unittest)

function(penstock_replay_check language)
  penstock_check(replay_${language} COMMAND ${here}/run ${language} FULL --seeds 33 --every-point
    BUILDS programs LABELS reliability COST 15 ${ARGN})
  penstock_check(replay_loop_cost_${language} COMMAND ${here}/run ${language} --loop-cost FULL_ONLY BUILDS programs COST 15 ${ARGN})
endfunction()

# These build in their library's directory.
penstock_replay_check(asyncio REQUIRES python-venv PROPERTIES RESOURCE_LOCK python)
penstock_replay_check(threads REQUIRES python-venv PROPERTIES RESOURCE_LOCK python)
penstock_replay_check(typescript REQUIRES node>=26 npm PROPERTIES RESOURCE_LOCK typescript)
penstock_replay_check(go REQUIRES go>=1.27 PROPERTIES RESOURCE_LOCK go)

penstock_program(replay_interpreter SOURCES interpreters/interpreter.cc DEPENDS penstock_worker)
target_include_directories(replay_interpreter SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
penstock_unoptimised(replay_interpreter)
penstock_replay_check(cpp BUILDS replay_interpreter)

function(penstock_old_release_check language class)
  penstock_check(replay_old_release_${language} COMMAND python3 ${here}/old_release_test.py ${class} FULL_ONLY
    FILTER unittest BUILDS programs ${ARGN} PROPERTIES FIXTURES_REQUIRED release_8c2ac4de)
endfunction()

penstock_old_release_check(python Python REQUIRES python-venv COST 60 PROPERTIES RESOURCE_LOCK python)
penstock_old_release_check(typescript TypeScript REQUIRES node>=26 npm COST 30 PROPERTIES RESOURCE_LOCK typescript)
penstock_old_release_check(go Go REQUIRES go>=1.27 COST 30 PROPERTIES RESOURCE_LOCK go)
# Its first run on a machine builds the old C++ libraries.
penstock_old_release_check(cpp Cpp BUILDS replay_interpreter COST 300 TIMEOUT 5400 PROPERTIES RESOURCE_LOCK old_release_build)

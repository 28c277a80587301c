penstock_check(soak_verdict COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/verdict_test.py FILTER unittest)
if(penstock_build_relay)
  penstock_check(soak_short COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --minutes 2 --no-leveling FULL_ONLY
    BUILDS programs REQUIRES python-venv etcd LABELS reliability COST 160 PROCESSORS 2)
endif()

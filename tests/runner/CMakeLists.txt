penstock_check(runner_test COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/runner_test.py FILTER unittest)
penstock_check(compiler_cache_test COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/compiler_cache_test.py
  BUILDS penstock_model REQUIRES checkout COST 20)

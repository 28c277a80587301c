foreach(name runner overlap resume)
  penstock_check(${name}_test COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py FILTER unittest REQUIRES git)
endforeach()
penstock_check(compiler_cache_test COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/compiler_cache_test.py
  BUILDS penstock_model REQUIRES checkout COST 20)
penstock_check(build_inputs_test COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/build_inputs_test.py FILTER unittest REQUIRES checkout)
penstock_check(harness_test COMMAND ${PROJECT_SOURCE_DIR}/tests/support/harness_test.py FILTER unittest BUILDS penstock-broker)
penstock_check(shared_main_test COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/shared_main_test.py FILTER unittest)

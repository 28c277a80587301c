penstock_test(typed_test
  SOURCES codec_test.cc task_definition_test.cc
  DEPENDS penstock_client penstock_test_broker penstock_worker
  LABELS quick)
penstock_check(typed_compile_errors COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/compile_errors_test.py ${CMAKE_CXX_COMPILER})

set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options AREA worker FILTER unittest BUILDS programs REQUIRES python-grpc)
penstock_check(worker_files COMMAND ${here}/programs_test.py LABELS quick ${options} BUILDS test_lambda_plugin)
penstock_check(worker_files_namespaces COMMAND ${here}/namespaces_test.py ${options} REQUIRES root)

set(PENSTOCK_AREA worker)
foreach(part report runtime daemon testing)
  add_subdirectory(${part})
endforeach()

penstock_check(worker_workflows COMMAND ${PROJECT_SOURCE_DIR}/tests/features/web/worker_workflows_test.py FILTER unittest
  BUILDS programs report_demo REQUIRES python-grpc COST 10)

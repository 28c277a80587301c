set(PENSTOCK_AREA worker)
foreach(part report runtime daemon)
  add_subdirectory(${part})
endforeach()

# Defined here so that only the full tier builds it: it links the entire broker.
penstock_program(workflows_example SOURCES ${PROJECT_SOURCE_DIR}/worker/examples/workflows.cc
  DEPENDS penstock_client penstock_test_broker penstock_worker)
target_include_directories(workflows_example SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
penstock_unoptimised(workflows_example)
penstock_tool(workflows_example)
penstock_check(worker_workflows COMMAND ${PROJECT_SOURCE_DIR}/tests/features/web/worker_workflows_test.py DEFAULT --skip-slow FILTER unittest
  BUILDS programs report_demo FULL_BUILDS workflows_example REQUIRES python-grpc COST 10)

# Data folders of released versions (tests/testdata/golden), and the program that makes those of this one.
add_library(penstock_golden STATIC)
penstock_sources(penstock_golden api_client.cc golden_dump.cc handles.cc stepped_broker.cc)
target_include_directories(penstock_golden PUBLIC ${PROJECT_SOURCE_DIR})
target_link_libraries(penstock_golden PUBLIC penstock_core penstock_rocksdb_store penstock_sqs_actions PRIVATE penstock_options penstock_rpc)

add_executable(make_golden)
penstock_sources(make_golden format5_start.cc format6_start.cc make_golden.cc)
set_target_properties(make_golden PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(make_golden PRIVATE penstock_options penstock_golden)
penstock_unoptimised(penstock_golden make_golden)
penstock_tool(make_golden)

penstock_test(golden_test
  SOURCES format5_finish.cc format6_finish.cc golden_test.cc
  DEPENDS penstock_test_core penstock_golden penstock_offline
  LABELS quick reliability)

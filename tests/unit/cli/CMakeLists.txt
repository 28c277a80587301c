penstock_test(cli_test
  SOURCES bench_test.cc cli_fixture.cc commands_test.cc output_test.cc table_test.cc usage_test.cc
          ${PROJECT_SOURCE_DIR}/tests/support/fake_broker.cc
  DEPENDS penstock_test_process penstock_cli penstock_proto penstock_grpc yaml-cpp
  LABELS quick)

# These run the program itself, on a terminal of their own.
penstock_test(cli_top_test
  SOURCES cli_fixture.cc top_test.cc
          ${PROJECT_SOURCE_DIR}/tests/support/fake_broker.cc
  DEPENDS penstock_test_process penstock_cli penstock_proto penstock_grpc
  LABELS quick)
add_dependencies(cli_top_test penstock)

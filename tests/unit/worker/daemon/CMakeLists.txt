penstock_test(worker_daemon_test
  SOURCES
    checkpoint_order_test.cc command_handler_test.cc daemon_options_test.cc plugin_host_test.cc program_end_test.cc
    push_test.cc run_environment_test.cc
    ${PROJECT_SOURCE_DIR}/tests/support/fake_worker_service.cc
  DEPENDS penstock_worker_daemon
  LABELS quick)
# A plug-in of ../report.
add_dependencies(worker_daemon_test test_lambda_plugin)

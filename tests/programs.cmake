# The GoogleTest programs that several tests share. Parsing headers costs more than compiling a small test, so a translation unit
# should have 3,000 to 5,000 lines. A test that is not listed here gets its own program. Leave out a test that replaces main or
# another function for the whole process, as allocator_test, channel_test, clock_test and disk_full_test do.

penstock_test_program(api_tests api_convert_test api_schedule_test api_stats_test api_tasks_test)
penstock_test_program(cli_tests cli_test cli_top_test)
penstock_test_program(client_tests
  client_test trace_context_test bulk_integration_test explain_integration_test keys_and_groups_test queues_integration_test
  retries_integration_test schedules_integration_test throttles_integration_test)
penstock_test_program(common_tests common_test config_test)
penstock_test_program(core_tests
  core_test explain_test
  UNIT core_parts_test random_model_test rebuild_test schedules_test throttles_test)
penstock_test_program(model_tests
  breaker_test checker_test cursors_simulation_test events_simulation_test fifo_batch_simulation_test pull_simulation_test
  result_cache_test workflow_simulation_test scenario_test)
penstock_test_program(rpc_tests rpc_test rpc_schedule_test rpc_server_test rpc_subscribe_test)
penstock_test_program(server_tests
  broker_options_test golden_test http_test member_parts_test server_test serving_check_test web_parts_test test_broker_test)
penstock_test_program(storage_tests backup_storage_test log_files_test rocksdb_storage_test store_conformance_test)
penstock_test_program(worker_tests
  report_handler_test report_html_test report_reader_test plugin_abi_test worker_daemon_test worker_session_test worker_test
  worker_steps_test)

# These also run under ThreadSanitizer, so they must link neither gRPC nor RocksDB. The default tier sanitizes only the second.
penstock_test_program(thread_tests engine_parts_test engine_test storage_test)
penstock_test_program(worker_thread_tests worker_core_test worker_fencing_test worker_executor_test worker_step_threads_test)

# Runs under no sanitizer.
penstock_test_program(process_tests
  backup_power_test crash_test flip_test io_error_test power_loss_test restore_test chaos_test
  backup_test bench_test connections_test edge_test examples_test fencing_test daemons_test)

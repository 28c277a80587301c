penstock_test(trace_context_test
  SOURCES trace_context_test.cc
  DEPENDS penstock_client
  LABELS quick)
penstock_test(client_test
  SOURCES backoff_test.cc client_test.cc client_async_test.cc client_limits_test.cc client_tls_test.cc enqueue_stream_test.cc
          fake_client_test.cc fork_test.cc generic_call_test.cc outbox_test.cc retry_budget_test.cc scripted_broker.cc task_spec_test.cc
          polled_stream_test.cc protocol_test.cc request_guards_test.cc token_test.cc
  DEPENDS penstock_client penstock_server penstock_test_broker penstock_test_network
  LABELS quick)
penstock_test(client_files_test
  SOURCES files_test.cc many_tasks_test.cc uids_test.cc
  DEPENDS penstock_crypto penstock_testing
  LABELS quick)

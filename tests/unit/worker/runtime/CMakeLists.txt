penstock_test(worker_core_test
  SOURCES worker_core_test.cc
  DEPENDS penstock_worker_core
  LABELS quick tsan)
penstock_test(worker_executor_test
  SOURCES crew_test.cc executor_test.cc handler_run_test.cc run_queue_test.cc
  DEPENDS penstock_worker_core
  LABELS quick tsan)
penstock_test(worker_fencing_test
  SOURCES fencing_test.cc
  DEPENDS penstock_worker_core
  LABELS quick tsan)
penstock_test(worker_session_test
  SOURCES session_test.cc ${PROJECT_SOURCE_DIR}/tests/support/fake_worker_service.cc
  DEPENDS penstock_worker
  LABELS quick)
penstock_test(worker_test
  SOURCES hazards_test.cc worker_test.cc
  DEPENDS penstock_client penstock_test_broker penstock_worker
  LABELS quick)
penstock_test(worker_library_test
  SOURCES defaults_test.cc enqueue_middleware_test.cc flush_test.cc hooks_test.cc log_sink_test.cc periodic_test.cc single_slot_test.cc
  DEPENDS penstock_client penstock_test_broker penstock_worker
  LABELS quick)
penstock_test(worker_steps_test
  SOURCES step_deploys_test.cc steps_test.cc
  DEPENDS penstock_client penstock_test_broker penstock_worker
  LABELS quick)
penstock_test(worker_step_threads_test
  SOURCES output_threads_test.cc step_errors_test.cc step_threads_test.cc
  DEPENDS penstock_worker_core
  LABELS quick tsan)

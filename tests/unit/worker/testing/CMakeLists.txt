penstock_test(worker_testing_test
  SOURCES output_test.cc test_context_test.cc test_queue_test.cc thrown_status_test.cc
  DEPENDS penstock_testing
  LABELS quick)

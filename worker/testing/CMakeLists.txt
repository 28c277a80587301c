penstock_library(penstock_testing
  SOURCES COLD backlog.cc local_worker.cc test_context.cc test_queue.cc
  DEPENDS penstock_client penstock_test_broker penstock_worker)
penstock_public(testing HEADERS worker/testing/test_context.h worker/testing/test_queue.h)

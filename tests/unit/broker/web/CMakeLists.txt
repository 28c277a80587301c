penstock_test(web_parts_test
  SOURCES access_test.cc history_test.cc web_parts_test.cc web_server_test.cc
  DEPENDS penstock_grpc penstock_server
  LABELS quick)

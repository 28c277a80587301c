set(PENSTOCK_AREA http)
penstock_test(http_test
  SOURCES http_server_test.cc listen_address_test.cc
  DEPENDS penstock_http penstock_test_network
  LABELS quick)

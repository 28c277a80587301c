set(PENSTOCK_AREA http)
penstock_test(http_test
  SOURCES http_server_test.cc listen_address_test.cc ${PROJECT_SOURCE_DIR}/tests/support/tcp_client.cc
  DEPENDS penstock_http
  LABELS quick)

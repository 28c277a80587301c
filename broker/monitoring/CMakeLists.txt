penstock_library(penstock_http
  SOURCES http_server.cc
  DEPENDS penstock_http_server
  PRIVATE_DEPENDS penstock_profiling)

penstock_library(penstock_http_server
  SOURCES metrics_server.cc
  DEPENDS penstock_common
  PRIVATE_DEPENDS PkgConfig::PENSTOCK_MICROHTTPD)

penstock_library(penstock_http
  SOURCES http_server.cc listen_address.cc
  DEPENDS penstock_common absl::status absl::time
  PRIVATE_DEPENDS fmt::fmt PkgConfig::PENSTOCK_MICROHTTPD)

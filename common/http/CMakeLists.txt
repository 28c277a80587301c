penstock_library(penstock_http_server
  SOURCES metrics_server.cc
  DEPENDS penstock_common
  PRIVATE_DEPENDS PkgConfig::PENSTOCK_MICROHTTPD)

if(PENSTOCK_BUILD_PROGRAMS)
  penstock_library(penstock_http_client
    SOURCES curl_client.cc
    DEPENDS penstock_common PkgConfig::PENSTOCK_CURL)
endif()

penstock_library(penstock_api_json
  SOURCES fast_reader.cc reader.cc rewrite.cc values.cc
  DEPENDS penstock_status_details)

penstock_library(penstock_relay_redis
  SOURCES config.cc connection.cc list_source.cc stream_source.cc
  DEPENDS penstock_relay_messages)

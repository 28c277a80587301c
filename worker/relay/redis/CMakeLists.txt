penstock_library(penstock_relay_redis
  SOURCES config.cc connection.cc list_keys.cc list_source.cc session.cc stream_position.cc stream_source.cc
  DEPENDS penstock_relay_messages)

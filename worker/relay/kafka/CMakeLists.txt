penstock_library(penstock_relay_kafka
  SOURCES config.cc consumer.cc group.cc handle.cc handler.cc positions.cc read_ahead.cc seek.cc source.cc
          topic.cc turns.cc verifier.cc watchdog.cc
  DEPENDS penstock_relay_messages
  PRIVATE_DEPENDS PkgConfig::PENSTOCK_RDKAFKA)

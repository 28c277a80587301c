penstock_library(penstock_relay_amqp
  SOURCES config.cc connection.cc handler.cc ownership.cc properties.cc publisher.cc rejects_queue.cc source.cc
  DEPENDS penstock_relay_messages
  PRIVATE_DEPENDS PkgConfig::PENSTOCK_RABBITMQ)

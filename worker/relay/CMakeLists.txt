penstock_library(penstock_relay_source
  SOURCES health_report.cc secret.cc source.cc
  DEPENDS penstock_client penstock_config penstock_worker)

add_subdirectory(amqp)
add_subdirectory(kafka)
add_subdirectory(messages)
add_subdirectory(outbox)
add_subdirectory(redis)

penstock_program(penstock-relay
  SOURCES connectors.cc main.cc monitoring.cc options.cc relay.cc schema_command.cc
  DEPENDS penstock_http_server penstock_relay_amqp penstock_relay_kafka penstock_relay_outbox penstock_relay_redis)

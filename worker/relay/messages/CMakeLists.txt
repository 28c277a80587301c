penstock_library(penstock_relay_messages
  SOURCES cursor.cc endpoint.cc entry_reader.cc forwarder.cc mapping.cc outgoing.cc rejects.cc
  DEPENDS penstock_crypto penstock_relay_source OpenSSL::SSL absl::strings fmt::fmt)
target_include_directories(penstock_relay_messages SYSTEM PUBLIC ${NLOHMANN_JSON_INCLUDE_DIR})

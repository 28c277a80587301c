# HTTP and the Connect protocol, for any methods.
penstock_library(penstock_web_server
  SOURCES connect.cc connect_error.cc empty_erasure.cc server/event_loop.cc fast_writer.cc gzip.cc json_codec.cc query_fields.cc trusted_proxies.cc
          server/web_connection.cc web_options.cc server/web_server.cc server/web_tls.cc
  DEPENDS penstock_api_json penstock_common penstock_messages
  PRIVATE_DEPENDS penstock_rpc PkgConfig::PENSTOCK_GNUTLS PkgConfig::PENSTOCK_MICROHTTPD PkgConfig::PENSTOCK_ZLIB)

penstock_embed(ApiDescriptorFiles ${CMAKE_CURRENT_BINARY_DIR}/api_descriptors.cc ${PROJECT_BINARY_DIR}/proto/api.descriptors
  DEPENDS penstock_api_descriptors ${PROJECT_BINARY_DIR}/proto/api.descriptors)

# What the broker serves with them.
penstock_library(penstock_web
  SOURCES callbacks.cc callers.cc connect_api.cc dashboard.cc header_fields.cc openapi.cc origin_guard.cc resources.cc results.cc routes.cc
          session_cookies.cc sign_in.cc signed_links.cc untyped_binary.cc web_site.cc output/event_streams.cc output/events.cc
          files/downloads.cc files/retried_call.cc files/uploads.cc task_request.cc
  UNIT    ${CMAKE_CURRENT_BINARY_DIR}/api_descriptors.cc
  COLD    sso/code_flow.cc sso/provider_sign_in.cc sso/session.cc
  DEPENDS penstock_api penstock_web_server
  PRIVATE_DEPENDS penstock_crypto penstock_dashboard penstock_oidc penstock_storage penstock_records PkgConfig::PENSTOCK_XXHASH)
foreach(target penstock_web_server penstock_web)
  target_include_directories(${target} SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
endforeach()

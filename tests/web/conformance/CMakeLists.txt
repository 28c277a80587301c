# The server that `check` runs Connect's conformance suite against.
penstock_program(connect_conformance_server SOURCES server.cc DEPENDS penstock_web_server)
target_include_directories(connect_conformance_server SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
penstock_unoptimised(connect_conformance_server)

# The server that `check` runs Connect's conformance suite against.
penstock_program(connect_conformance_server SOURCES server.cc DEPENDS penstock_web_server)
target_include_directories(connect_conformance_server SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
penstock_unoptimised(connect_conformance_server)
penstock_tool(connect_conformance_server)
penstock_check(connect_conformance COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check
  FULL_ONLY AREA web BUILDS connect_conformance_server REQUIRES go>=1.27 COST 100 PROCESSORS 2)

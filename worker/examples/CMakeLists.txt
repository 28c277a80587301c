penstock_program(hello_worker
  SOURCES COLD hello_worker.cc
  DEPENDS penstock_worker)
penstock_program(fenced_store
  SOURCES COLD fenced_store.cc
  DEPENDS penstock_worker PkgConfig::PENSTOCK_SQLITE)
penstock_program(handlers_example
  SOURCES COLD handlers.cc
  DEPENDS penstock_worker)
target_include_directories(handlers_example SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})

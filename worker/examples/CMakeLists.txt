penstock_program(hello_worker
  SOURCES hello_worker.cc
  DEPENDS penstock_worker)
penstock_program(fenced_store
  SOURCES fenced_store.cc
  DEPENDS penstock_worker PkgConfig::PENSTOCK_SQLITE)
# What docs/guides/cpp.md shows.
penstock_program(handlers_example
  SOURCES handlers.cc
  DEPENDS penstock_worker)
target_include_directories(handlers_example SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})

get_directory_property(examples BUILDSYSTEM_TARGETS)
penstock_cold_code(${examples})

penstock_program(schedule_example
  SOURCES schedule.cc
  DEPENDS penstock_client fmt::fmt)

penstock_program(enqueueing_example
  SOURCES enqueueing.cc
  DEPENDS penstock_client)

penstock_program(report_demo
  SOURCES report_demo.cc report_demo_pages.cc
  DEPENDS penstock_client fmt::fmt)
target_include_directories(report_demo SYSTEM PRIVATE ${CLI11_INCLUDE_DIR} ${NLOHMANN_JSON_INCLUDE_DIR})

penstock_program(tenants
  SOURCES tenants.cc
  DEPENDS penstock_client penstock_worker)

penstock_program(throttle_example
  SOURCES throttle.cc
  DEPENDS penstock_client)

penstock_program(retries_example
  SOURCES retries.cc
  DEPENDS penstock_client penstock_worker)
penstock_program(explain_example
  SOURCES explain.cc
  DEPENDS penstock_client)
penstock_program(bulk_example
  SOURCES bulk.cc
  DEPENDS penstock_client)
penstock_program(cache_example
  SOURCES cache.cc
  DEPENDS penstock_client)
penstock_program(outbox_example
  SOURCES outbox.cc
  DEPENDS penstock_client PkgConfig::PENSTOCK_SQLITE)
penstock_program(spool_example
  SOURCES spool.cc
  DEPENDS penstock_client)
penstock_program(queues_example
  SOURCES queues.cc
  DEPENDS penstock_client penstock_worker)
penstock_program(maintenance_example
  SOURCES maintenance.cc
  DEPENDS penstock_client penstock_worker)

get_directory_property(examples BUILDSYSTEM_TARGETS)
penstock_cold_code(${examples})

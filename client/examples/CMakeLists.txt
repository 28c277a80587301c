penstock_program(schedule_example
  SOURCES COLD schedule.cc
  DEPENDS penstock_client fmt::fmt)

penstock_program(enqueueing_example
  SOURCES COLD enqueueing.cc
  DEPENDS penstock_client)

penstock_program(report_demo
  SOURCES COLD report_demo.cc report_demo_pages.cc
  DEPENDS penstock_client fmt::fmt)
target_include_directories(report_demo SYSTEM PRIVATE ${CLI11_INCLUDE_DIR} ${NLOHMANN_JSON_INCLUDE_DIR})

penstock_program(tenants
  SOURCES COLD tenants.cc
  DEPENDS penstock_client penstock_worker)

penstock_program(throttle_example
  SOURCES COLD throttle.cc
  DEPENDS penstock_client)

penstock_program(retries_example
  SOURCES COLD retries.cc
  DEPENDS penstock_client penstock_worker)
penstock_program(explain_example
  SOURCES COLD explain.cc
  DEPENDS penstock_client)
penstock_program(bulk_example
  SOURCES COLD bulk.cc
  DEPENDS penstock_client)
penstock_program(cache_example
  SOURCES COLD cache.cc
  DEPENDS penstock_client)
penstock_program(outbox_example
  SOURCES COLD outbox.cc
  DEPENDS penstock_client PkgConfig::PENSTOCK_SQLITE)
penstock_program(spool_example
  SOURCES COLD spool.cc
  DEPENDS penstock_client)
penstock_program(queues_example
  SOURCES COLD queues.cc
  DEPENDS penstock_client penstock_worker)
penstock_program(maintenance_example
  SOURCES COLD maintenance.cc
  DEPENDS penstock_client penstock_worker)

penstock_program(penstock_load SOURCES load/penstock_load.cc DEPENDS penstock_client penstock_worker)
penstock_prefer_optimized(penstock_load)
penstock_program(redis_load SOURCES load/redis_load.cc DEPENDS penstock_common)
penstock_tool(penstock_load redis_load)

if(TARGET PkgConfig::PENSTOCK_RABBITMQ)
  penstock_program(rabbitmq_load SOURCES load/rabbitmq_load.cc DEPENDS penstock_common PkgConfig::PENSTOCK_RABBITMQ)
  penstock_tool(rabbitmq_load)
  # Serial, because it rebuilds the Python and TypeScript libraries.
  penstock_check(bench_processes COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/smoke_test.py FULL_ONLY AREA bench FILTER unittest COST 60
    BUILDS programs penstock_load redis_load rabbitmq_load
    REQUIRES python-venv node>=20 npm redis-server /usr/lib/rabbitmq/bin/rabbitmq-server
    PROPERTIES RUN_SERIAL ON)
endif()

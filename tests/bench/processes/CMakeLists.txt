add_subdirectory(load)
penstock_tool(penstock_load redis_load)

if(TARGET rabbitmq_load)
  penstock_tool(rabbitmq_load)
  # Serial, because it rebuilds the Python and TypeScript libraries.
  penstock_check(bench_processes COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/smoke_test.py FULL_ONLY AREA bench FILTER unittest COST 60
    BUILDS programs penstock_load redis_load rabbitmq_load
    REQUIRES python-venv node>=26 npm go>=1.27 redis-server /usr/lib/rabbitmq/bin/rabbitmq-server
    PROPERTIES RUN_SERIAL ON)
endif()

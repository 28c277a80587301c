set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS programs REQUIRES python-grpc)

penstock_check(relay_config COMMAND ${here}/config_test.py LABELS quick ${options})
penstock_check(relay_health COMMAND ${here}/health_test.py DEFAULT --skip-slow COST 10 ${options})
penstock_check(outbox_features COMMAND ${here}/outbox_features_test.py DEFAULT --skip-slow COST 20 ${options})
penstock_check(outbox_uids COMMAND ${here}/outbox_uids_test.py COST 10 ${options})
penstock_check(outbox_cluster COMMAND ${here}/outbox_cluster_test.py FULL_ONLY REQUIRES etcd COST 30 ${options})
penstock_check(outbox_operations COMMAND ${here}/outbox_operations_test.py DEFAULT --skip-slow COST 20 ${options}
  REQUIRES postgresql /usr/lib/python3/dist-packages/psycopg2 FULL_REQUIRES mariadbd openssl /usr/lib/python3/dist-packages/pymysql)

set(on_sqlite OnSqlite)
set(on_postgres OnPostgres REQUIRES postgresql pgbouncer /usr/lib/python3/dist-packages/psycopg2)
set(on_mariadb OnMariaDb FULL_ONLY REQUIRES mariadbd openssl /usr/lib/python3/dist-packages/pymysql)
set(on_mysql OnMysql FULL_ONLY REQUIRES micromamba openssl /usr/lib/python3/dist-packages/pymysql)
foreach(database sqlite postgres mariadb mysql)
  penstock_check(outbox_${database} COMMAND ${here}/outbox_test.py ${on_${database}} ${options})
  penstock_check(outbox_health_${database} COMMAND ${here}/outbox_health_test.py ${on_${database}} DEFAULT --skip-slow COST 20 ${options})
  penstock_check(outbox_kill_${database} COMMAND ${here}/outbox_kill_test.py ${on_${database}} FULL_ONLY COST 90 ${options})
endforeach()

# Builds its producers in the libraries' directories.
penstock_check(outbox_libraries COMMAND ${here}/libraries_test.py FULL_ONLY COST 90 ${options} BUILDS outbox_example
  REQUIRES python-venv node>=26 npm go>=1.27 postgresql mariadbd openssl /usr/lib/python3/dist-packages/psycopg2
           /usr/lib/python3/dist-packages/pymysql)
set_tests_properties(outbox_libraries PROPERTIES RESOURCE_LOCK "python;typescript;go")
penstock_check(outbox_orms COMMAND ${here}/orms_test.py FULL_ONLY COST 90 ${options}
  REQUIRES node>=26 npm postgresql mariadbd openssl /usr/lib/python3/dist-packages/psycopg2 /usr/lib/python3/dist-packages/pymysql)
set_tests_properties(outbox_orms PROPERTIES RESOURCE_LOCK typescript)

add_subdirectory(sources)

# The Celery transport, with real Celery workers, and the broadcast channels that it uses.
set(run ${CMAKE_CURRENT_SOURCE_DIR}/run)
set(needs BUILDS programs REQUIRES python-venv)
set(options FILTER unittest ${needs})
set(version 5.7)
string(REPLACE "." "_" prefix celery_${version})
foreach(name application connection control)
  penstock_check(${prefix}_${name} COMMAND ${run} ${version} ${name}_test.py DEFAULT --skip-slow ${options}
    FULL_REQUIRES redis-server)
endforeach()
penstock_check(${prefix}_failures COMMAND ${run} ${version} failures_test.py FULL_ONLY COST 300 ${options})
penstock_check(${prefix}_suite COMMAND ${run} ${version} suite/compare.py FULL_ONLY COST 600 PROCESSORS 3 TIMEOUT 3600
  ${needs} root ip redis-server)
penstock_check(celery_broadcast COMMAND ${run} ${version} broadcast_test.py DEFAULT --skip-slow ${options})
penstock_check(celery_cluster COMMAND ${run} ${version} cluster_test.py FULL_ONLY COST 300 PROCESSORS 4 ${options} etcd)

# The web port, rights and the audit, against the real broker. Those that are quick need no other program.
set(options FILTER unittest REQUIRES python-grpc COST 10)
foreach(name http access)
  penstock_check(web_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py BUILDS penstock-broker LABELS quick ${options})
endforeach()
foreach(name access_trail teams commands input proxy states stats)
  penstock_check(web_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py BUILDS programs REQUIRES openssl ${options})
endforeach()
foreach(name permissions formats program_errors diagnostics unique_key)
  penstock_check(cli_${name} AREA cli COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/cli_${name}_test.py BUILDS programs ${options})
endforeach()
penstock_check(cli_old_broker AREA cli COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/cli_old_broker_test.py BUILDS programs FULL_ONLY
  PROPERTIES FIXTURES_REQUIRED release_7bab2374 ${options})
penstock_check(cli_workflow AREA cli COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/cli_workflow_test.py DEFAULT --skip-slow BUILDS programs ${options})
penstock_check(cli_workflow_file AREA cli COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/cli_workflow_file_test.py BUILDS programs
  ${options})
foreach(name search selection)
  penstock_check(web_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py BUILDS penstock-broker LABELS quick ${options})
endforeach()
penstock_check(web_demand COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/demand_test.py BUILDS penstock-broker
  LABELS quick ${options})
penstock_check(web_confirmation COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/confirmation_test.py BUILDS programs ${options})
penstock_check(web_metrics COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/metrics_test.py DEFAULT --skip-slow BUILDS programs ${options})
penstock_check(web_json_payloads COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/json_payloads_test.py BUILDS programs ${options})
penstock_check(web_json_logs COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/json_logs_test.py BUILDS programs ${options})
penstock_check(web_caches COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/caches_test.py FILTER unittest
  BUILDS programs REQUIRES nginx varnishd COST 30 TIMEOUT 900)
add_subdirectory(conformance)

# The web port, rights and the audit, against the real broker. Those that are quick need no other program.
set(options FILTER unittest REQUIRES python-grpc COST 10)
foreach(name http access)
  penstock_check(web_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py BUILDS penstock-broker LABELS quick ${options})
endforeach()
foreach(name commands states)
  penstock_check(web_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py BUILDS programs REQUIRES openssl ${options})
endforeach()
foreach(name permissions formats program_errors)
  penstock_check(cli_${name} AREA cli COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/cli_${name}_test.py BUILDS programs ${options})
endforeach()
penstock_check(web_caches COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/caches_test.py ${PROJECT_BINARY_DIR}/bin
  BUILDS programs REQUIRES nginx varnishd COST 30 TIMEOUT 900)
add_subdirectory(conformance)

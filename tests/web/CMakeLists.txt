# The web port, rights and the audit, against the real broker. Those that are quick need no other program.
foreach(name http access commands states)
  add_test(NAME web_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  set_tests_properties(web_${name} PROPERTIES ENVIRONMENT PENSTOCK_BUILD=${PROJECT_BINARY_DIR} TIMEOUT 1200)
endforeach()
set_tests_properties(web_http web_access PROPERTIES LABELS quick)
add_test(NAME web_caches COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/caches_test.py ${PROJECT_BINARY_DIR}/bin)
add_subdirectory(conformance)

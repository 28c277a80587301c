# The driver of the C++ library, and the cases with it.
penstock_program(language_driver SOURCES driver.cc driver_files.cc driver_json.cc driver_output.cc driver_steps.cc DEPENDS penstock_client penstock_health_server)
target_include_directories(language_driver SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
penstock_unoptimised(language_driver)

set(bin ${PROJECT_BINARY_DIR}/bin)
set(options BUILDS programs language_driver penstock-histcheck REQUIRES python-grpc openssl etcd nginx)
penstock_check(languages_kit COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/kit_test.py FILTER unittest REQUIRES python-grpc)
penstock_check(languages_cpp COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --bin ${bin}
  DEFAULT -- ${bin}/language_driver FULL --slow -- ${bin}/language_driver COST 40 ${options})
penstock_check(languages_cpp_soak COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/soak --bin ${bin} --seconds 5 -- ${bin}/language_driver
  LABELS reliability COST 10 ${options})

set(spool_suite ${CMAKE_CURRENT_SOURCE_DIR}/spool_test.py --bin ${bin})
penstock_check(languages_spool_cpp COMMAND ${spool_suite} --slow -- ${bin}/language_driver
  FULL_ONLY BUILDS programs language_driver REQUIRES python-grpc strace etcd COST 40)
penstock_check(languages_spool_cli COMMAND ${spool_suite} --slow
  FULL_ONLY BUILDS programs REQUIRES python-grpc strace etcd COST 40)

# Typed values between all four libraries.
penstock_program(payload_peer SOURCES payloads/peer.cc DEPENDS penstock_client penstock_worker)
target_include_directories(payload_peer SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
penstock_unoptimised(payload_peer)
penstock_check(languages_payloads COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/payloads_test.py FILTER unittest
  BUILDS programs payload_peer REQUIRES python-grpc python-venv node>=26 npm go>=1.27 COST 15 TIMEOUT 1200)
set_tests_properties(languages_payloads PROPERTIES RESOURCE_LOCK "python;typescript;go")

# The driver of the C++ library, and the cases with it.
penstock_program(language_driver SOURCES driver.cc driver_json.cc DEPENDS penstock_client penstock_worker)
target_include_directories(language_driver SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
penstock_unoptimised(language_driver)

set(bin ${PROJECT_BINARY_DIR}/bin)
set(options BUILDS programs language_driver penstock-histcheck REQUIRES python-grpc openssl etcd nginx)
penstock_check(languages_kit COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/kit_test.py FILTER unittest REQUIRES python-grpc)
penstock_check(languages_cpp COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --bin ${bin}
  DEFAULT -- ${bin}/language_driver FULL --slow -- ${bin}/language_driver COST 40 ${options})
penstock_check(languages_cpp_soak COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/soak --bin ${bin} --seconds 5 -- ${bin}/language_driver
  LABELS reliability COST 10 ${options})

# The driver of the C++ library, and the cases with it.
penstock_program(language_driver SOURCES driver.cc driver_json.cc DEPENDS penstock_client penstock_worker)
target_include_directories(language_driver SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
penstock_unoptimised(language_driver)

set(bin ${PROJECT_BINARY_DIR}/bin)
add_test(NAME languages_kit COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/kit_test.py)
add_test(NAME languages_cpp COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --bin ${bin} -- ${bin}/language_driver)
add_test(NAME languages_cpp_soak COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/soak --bin ${bin} --seconds 5 -- ${bin}/language_driver)
set_tests_properties(languages_cpp languages_cpp_soak PROPERTIES TIMEOUT 600)  # ends what hangs
set_tests_properties(languages_cpp_soak PROPERTIES LABELS reliability)

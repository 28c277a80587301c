# What is installed from this build, and Penstock built with others, each used from another project. Sanitized libraries need a
# sanitized project, so not those.
if(NOT PENSTOCK_SANITIZE)
  set(folder ${PROJECT_BINARY_DIR}/tests/installed)
  # One installation for all who use it.
  add_test(NAME install_test COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/install_test.py ${PROJECT_BINARY_DIR} ${folder})
  add_test(NAME install_consumer_test
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/install_consumer_test.sh "${folder}/pre fix" ${CMAKE_CXX_COMPILER})
  add_test(NAME find_package_test
    COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/find_package_test.py "${folder}/pre fix" ${folder}/found
            ${CMAKE_CXX_COMPILER})
  add_test(NAME uninstall_test COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/uninstall_test.py ${PROJECT_BINARY_DIR} ${folder})
  set_tests_properties(install_test PROPERTIES FIXTURES_SETUP installed)
  set_tests_properties(install_consumer_test find_package_test PROPERTIES FIXTURES_REQUIRED installed)
  set_tests_properties(uninstall_test PROPERTIES FIXTURES_CLEANUP installed)

  add_test(NAME embed_test
    COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/embed_test.py ${PROJECT_BINARY_DIR} ${PROJECT_BINARY_DIR}/tests/embedded
            ${CMAKE_CXX_COMPILER})
endif()

add_test(NAME units_test
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/units_test.py ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR}/bin ${CMAKE_COMMAND})

add_test(NAME quick_start_test
  COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tests/docs/readme.py ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR}/bin "Any program")

add_test(NAME build_folder_test
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/build_folder_test.sh ${PROJECT_SOURCE_DIR})

add_test(NAME man_page_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/man_page_test.sh ${PROJECT_SOURCE_DIR})

# The demo uses what the preset dev builds.
if(PROJECT_BINARY_DIR STREQUAL "${PROJECT_SOURCE_DIR}/build/dev")
  add_test(NAME demo_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/demo_test.sh ${PROJECT_SOURCE_DIR})
  set_tests_properties(demo_test PROPERTIES TIMEOUT 900 RUN_SERIAL ON)  # it calls ninja in this folder
endif()

set(here ${CMAKE_CURRENT_SOURCE_DIR})

# What is installed from this build, and Penstock built with others, each used from another project. Sanitized libraries need a
# sanitized project, so not those.
if(NOT PENSTOCK_SANITIZE)
  set(folder ${PROJECT_BINARY_DIR}/tests/installed)
  # One installation for all who use it.
  penstock_check(install_test COMMAND Python3::Interpreter ${here}/install_test.py ${PROJECT_BINARY_DIR} ${folder}
    BUILDS installable COST 60 PROPERTIES FIXTURES_SETUP installed)
  penstock_check(install_consumer_test COMMAND ${here}/install_consumer_test.sh "${folder}/pre fix" ${CMAKE_CXX_COMPILER}
    BUILDS installable COST 30 PROPERTIES FIXTURES_REQUIRED installed)
  penstock_check(find_package_test
    COMMAND Python3::Interpreter ${here}/find_package_test.py "${folder}/pre fix" ${folder}/found ${CMAKE_CXX_COMPILER}
    BUILDS installable COST 40 TIMEOUT 900 PROPERTIES FIXTURES_REQUIRED installed)
  penstock_check(guides_installed
    COMMAND Python3::Interpreter ${here}/guides_test.py find_package "${folder}/pre fix" ${folder}/guides ${CMAKE_CXX_COMPILER}
    BUILDS installable COST 40 TIMEOUT 900 PROPERTIES FIXTURES_REQUIRED installed)
  penstock_check(guides_fetched
    COMMAND Python3::Interpreter ${here}/guides_test.py FetchContent "${folder}/pre fix" ${folder}/fetched ${CMAKE_CXX_COMPILER}
    FULL_ONLY BUILDS installable REQUIRES git COST 90 PROCESSORS 2 PROPERTIES FIXTURES_REQUIRED installed)
  penstock_check(installed_demo_test COMMAND Python3::Interpreter ${here}/installed_demo_test.py
    BUILDS installable FILTER unittest COST 5 PROPERTIES FIXTURES_REQUIRED installed)
  penstock_check(uninstall_test COMMAND Python3::Interpreter ${here}/uninstall_test.py ${PROJECT_BINARY_DIR} ${folder}
    BUILDS installable PROPERTIES FIXTURES_CLEANUP installed)
  penstock_check(embed_test
    COMMAND Python3::Interpreter ${here}/embed_test.py ${PROJECT_BINARY_DIR} ${PROJECT_BINARY_DIR}/tests/embedded ${CMAKE_CXX_COMPILER}
    BUILDS installable REQUIRES git COST 60 TIMEOUT 900)
endif()

penstock_check(units_test
  COMMAND Python3::Interpreter ${here}/units_test.py ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR}/bin ${CMAKE_COMMAND} BUILDS programs)
penstock_check(build_folder_test COMMAND ${here}/build_folder_test.sh ${PROJECT_SOURCE_DIR})
penstock_check(disk_check_test COMMAND ${here}/disk_check_test.sh ${PROJECT_SOURCE_DIR})
penstock_check(other_systems_test COMMAND ${here}/other_systems_test.sh ${PROJECT_SOURCE_DIR})
penstock_check(toolchain_test COMMAND ${here}/toolchain_test.sh ${PROJECT_SOURCE_DIR})
penstock_check(man_page_test COMMAND ${here}/man_page_test.sh ${PROJECT_SOURCE_DIR})

# These scripts run ninja in build/dev.
if(PROJECT_BINARY_DIR STREQUAL "${PROJECT_SOURCE_DIR}/build/dev")
  penstock_check(demo_test COMMAND ${here}/demo_test.sh ${PROJECT_SOURCE_DIR} BUILDS programs report_demo COST 15
    PROPERTIES RESOURCE_LOCK ninja)
  penstock_check(debian_packages COMMAND ${here}/debian_packages ${PROJECT_SOURCE_DIR}
    FULL_ONLY AREA packages BUILDS all REQUIRES root mmdebstrap systemd-nspawn lintian COST 200 PROPERTIES RESOURCE_LOCK ninja)
endif()

# Programs and data of released versions against this build.
set(here ${CMAKE_CURRENT_SOURCE_DIR})

function(penstock_probe name argument)
  penstock_check(compat_${name} COMMAND bash ${here}/probes/run-${name}.sh ${argument} FULL_ONLY BUILDS programs COST 40 REQUIRES ${ARGN}
    PROPERTIES WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
endfunction()

set(bin ${PROJECT_BINARY_DIR}/bin)
set(libraries checkout python-venv node>=26 npm go>=1.27)
if(NOT penstock_build_relay)
  set(missing_relay ${bin}/penstock-relay)  # an unmet requirement, so that the skip is reported
endif()
penstock_probe(cli ${bin} openssl)
penstock_probe(cluster ${bin} etcd jq)
penstock_probe(data ${bin})
penstock_probe(data-4 ${bin} curl jq)
penstock_probe(data-5 ${bin} curl jq ${libraries} ${missing_relay})
penstock_probe(data-6 ${bin} curl jq ${libraries} ${missing_relay})
penstock_probe(features-6 ${bin} curl jq ${libraries} ${missing_relay})
penstock_probe(features ${bin} curl jq ${libraries} ${missing_relay})
penstock_probe(http ${bin} curl etcd jq)
penstock_probe(libraries ${bin} ${libraries})
foreach(name api api-6)
  penstock_probe(${name} "${PROJECT_BINARY_DIR}/tests/installed/pre fix" BUILDS installable PROPERTIES FIXTURES_REQUIRED installed)
endforeach()

# A test that runs an old release requires its fixture, so that the build does not count toward the test's timeout.
foreach(commit 7bab2374 8c2ac4de)
  penstock_check(release_${commit} COMMAND python3 -m harness.old_build ${commit} FULL_ONLY COST 600 PROCESSORS 4 TIMEOUT 5400
    PROPERTIES FIXTURES_SETUP release_${commit} RESOURCE_LOCK old_release_build)
endforeach()
penstock_check(old_build COMMAND python3 ${here}/old_build_test.py FILTER unittest REQUIRES git ninja)

penstock_check(rolling_upgrade COMMAND ${PROJECT_SOURCE_DIR}/tests/features/sqs/run json ../../compat/rolling_upgrade_test.py
  FULL_ONLY FILTER unittest BUILDS programs penstock-histcheck REQUIRES etcd python-grpc python-venv COST 90 PROCESSORS 2
  LABELS reliability PROPERTIES FIXTURES_REQUIRED release_8c2ac4de)
penstock_check(old_broker COMMAND ${here}/old_broker_test.py FULL_ONLY FILTER unittest BUILDS programs REQUIRES etcd python-grpc
  COST 30 PROPERTIES FIXTURES_REQUIRED release_8c2ac4de)

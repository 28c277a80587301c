# Programs and data of released versions against this build. The original probes are kept outside the repository, so that a change
# of the product cannot also change them. A checkout without them uses the copy in probes/.
set(PENSTOCK_COMPAT_DIR ${PROJECT_SOURCE_DIR}/../shared/compat CACHE PATH "Directory of the original compatibility probes")
set(here ${CMAKE_CURRENT_SOURCE_DIR})
if(IS_DIRECTORY ${PENSTOCK_COMPAT_DIR})
  set(probes ${PENSTOCK_COMPAT_DIR})
  # The copy omits the README and the generators of the stored data, and its comments do not mention them.
  penstock_check(compat_copy FULL_ONLY COMMAND diff --recursive --unified "--ignore-matching-lines=^# "
    --exclude=README.md --exclude=make-* --exclude=clock.c --exclude=__pycache__ ${here}/probes ${probes})
else()
  set(probes ${here}/probes)
endif()

function(penstock_probe name argument)
  penstock_check(compat_${name} COMMAND bash ${probes}/run-${name}.sh ${argument} FULL_ONLY BUILDS programs COST 40 REQUIRES ${ARGN}
    PROPERTIES WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
endfunction()

set(bin ${PROJECT_BINARY_DIR}/bin)
set(libraries checkout python-venv node>=20 npm go>=1.25)
if(NOT penstock_build_relay)
  set(missing_relay ${bin}/penstock-relay)  # an unmet requirement, so that the skip is reported
endif()
penstock_probe(cli ${bin} openssl)
penstock_probe(cluster ${bin} etcd jq)
penstock_probe(data ${bin})
penstock_probe(data-4 ${bin} curl jq)
penstock_probe(data-5 ${bin} curl jq ${libraries} ${missing_relay})
penstock_probe(features ${bin} curl jq ${libraries} ${missing_relay})
penstock_probe(http ${bin} curl etcd jq)
penstock_probe(libraries ${bin} ${libraries})
penstock_probe(api "${PROJECT_BINARY_DIR}/tests/installed/pre fix" BUILDS installable PROPERTIES FIXTURES_REQUIRED installed)

# A test that runs an old release requires its fixture, so that the build does not count toward the test's timeout.
foreach(commit ded253e 7bab2374)
  penstock_check(release_${commit} COMMAND python3 -m harness.old_build ${commit} FULL_ONLY COST 600 PROCESSORS 4 TIMEOUT 5400
    PROPERTIES FIXTURES_SETUP release_${commit} RESOURCE_LOCK old_release_build)
endforeach()
penstock_check(old_build COMMAND python3 ${here}/old_build_test.py FILTER unittest REQUIRES git ninja)

penstock_check(rolling_upgrade COMMAND ${PROJECT_SOURCE_DIR}/tests/features/sqs/run json ../../compat/rolling_upgrade_test.py
  FULL_ONLY FILTER unittest BUILDS programs penstock-histcheck REQUIRES etcd python-grpc python-venv COST 90 PROCESSORS 2
  LABELS reliability PROPERTIES FIXTURES_REQUIRED release_7bab2374)

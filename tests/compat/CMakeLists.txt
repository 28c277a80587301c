# Programs and data of released versions against this build. The probes are kept outside the repository, so that no change of the
# product can also change them.
set(PENSTOCK_COMPAT_DIR ${PROJECT_SOURCE_DIR}/../shared/compat CACHE PATH "Directory of the compatibility probes")

function(penstock_probe name argument)
  set(script ${PENSTOCK_COMPAT_DIR}/run-${name}.sh)
  penstock_check(compat_${name} COMMAND bash ${script} ${argument} FULL_ONLY BUILDS programs COST 40 REQUIRES ${script} ${ARGN}
    PROPERTIES WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
endfunction()

set(bin ${PROJECT_BINARY_DIR}/bin)
penstock_probe(cli ${bin} openssl)
penstock_probe(cluster ${bin} etcd jq)
penstock_probe(data ${bin})
penstock_probe(data-4 ${bin} curl jq)
penstock_probe(http ${bin} curl etcd jq)
penstock_probe(libraries ${bin} checkout python-venv node>=20 npm go>=1.25)
penstock_probe(api "${PROJECT_BINARY_DIR}/tests/installed/pre fix" BUILDS installable PROPERTIES FIXTURES_REQUIRED installed)

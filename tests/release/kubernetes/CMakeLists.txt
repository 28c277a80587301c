# The Helm chart. The first run downloads Helm and Kubernetes from conda-forge.
set(run ${CMAKE_CURRENT_SOURCE_DIR}/run)
set(options BUILDS programs FILTER unittest REQUIRES micromamba python-grpc)
penstock_check(helm_render COMMAND ${run} render COST 10 ${options})
penstock_check(helm_install COMMAND ${run} install FULL_ONLY ${options} REQUIRES root runc etcd etcdctl dnsmasq ip openssl curl jq go>=1.25
  COST 600 PROCESSORS 2 TIMEOUT 3600 PROPERTIES FIXTURES_REQUIRED image)

# The Helm chart. The first run downloads Helm and Kubernetes from conda-forge.
set(run ${CMAKE_CURRENT_SOURCE_DIR}/run)
set(options BUILDS programs FILTER unittest REQUIRES micromamba python-grpc)
penstock_check(helm_render COMMAND ${run} render COST 10 ${options})
foreach(module install rollout)
  penstock_check(helm_${module} COMMAND ${run} ${module} FULL_ONLY ${options}
    REQUIRES root runc etcd etcdctl dnsmasq ip openssl curl jq rclone go>=1.27 COST 600 PROCESSORS 2 TIMEOUT 3600)
endforeach()
set_property(TEST helm_install helm_rollout APPEND PROPERTY FIXTURES_REQUIRED image)
set_property(TEST helm_rollout APPEND PROPERTY FIXTURES_REQUIRED release_8c2ac4de)

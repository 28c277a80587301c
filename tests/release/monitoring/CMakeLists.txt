# deploy/monitoring and deploy/compose, checked with the tools that read them.
set(run ${CMAKE_CURRENT_SOURCE_DIR}/run)
set(options FULL_ONLY FILTER unittest COST 40 REQUIRES python-venv)
penstock_check(monitoring_alerts COMMAND ${run} alerts ${options} promtool)
penstock_check(monitoring_prometheus COMMAND ${run} prometheus BUILDS programs ${options} prometheus etcd)
penstock_check(monitoring_datadog COMMAND ${run} datadog BUILDS programs ${options} etcd)
penstock_check(monitoring_compose COMMAND ${run} compose BUILDS installable ${options} root runc prometheus micromamba dnsmasq
  PROPERTIES FIXTURES_REQUIRED image)

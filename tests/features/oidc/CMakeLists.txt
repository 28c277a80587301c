# JWTs of OpenID Connect issuers on real brokers.
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS programs REQUIRES python-grpc python-jwt openssl)
penstock_check(oidc_tokens COMMAND ${here}/tokens_test.py LABELS quick ${options})
penstock_check(oidc_keys COMMAND ${here}/keys_test.py DEFAULT --skip-slow COST 20 ${options})
penstock_check(oidc_cluster COMMAND ${here}/cluster_test.py DEFAULT --skip-slow REQUIRES etcd COST 10 ${options})
penstock_check(oidc_expiry COMMAND ${here}/expiry_test.py DEFAULT --skip-slow REQUIRES etcd COST 10 ${options})
penstock_check(oidc_keycloak COMMAND ${here}/keycloak_test FULL_ONLY BUILDS programs COST 100 PROCESSORS 2
  REQUIRES mvn java python-venv node>=26 npm chromium curl jq)
set_tests_properties(oidc_keycloak PROPERTIES RESOURCE_LOCK "python;dashboard")
penstock_check(oidc_kubernetes COMMAND ${here}/kubernetes_test.py FULL_ONLY REQUIRES etcd micromamba COST 30 ${options})

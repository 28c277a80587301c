# The pull API on real brokers.
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS penstock-broker REQUIRES python-grpc)
penstock_check(pull_leases COMMAND ${here}/leases_test.py LABELS quick ${options})
penstock_check(pull_features COMMAND ${here}/features_test.py DEFAULT --skip-slow LABELS quick COST 10 ${options})
penstock_check(pull_updates COMMAND ${here}/updates_test.py LABELS quick ${options})
penstock_check(pull_tls COMMAND ${here}/tls_test.py BUILDS programs ${options})
penstock_check(pull_shell_worker COMMAND ${here}/shell_worker_test.py DEFAULT --skip-slow REQUIRES curl jq COST 15 ${options})
penstock_check(pull_cluster COMMAND ${here}/cluster_test.py Cluster FULL_ONLY BUILDS programs REQUIRES etcd COST 20 ${options})

# Workflows on real brokers, with workers that speak the wire protocol.
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(options FILTER unittest BUILDS penstock-broker REQUIRES python-grpc)
foreach(name validation inputs permissions failures)
  penstock_check(workflow_${name} COMMAND ${here}/${name}_test.py LABELS quick ${options})
endforeach()
foreach(name scenarios features steps)
  penstock_check(workflow_${name} COMMAND ${here}/${name}_test.py DEFAULT --skip-slow LABELS quick COST 10 ${options})
endforeach()
foreach(name compensation values warnings)
  penstock_check(workflow_${name} COMMAND ${here}/${name}_test.py LABELS quick BUILDS programs TIMEOUT 900 ${options})
endforeach()
penstock_check(workflow_cluster COMMAND ${here}/cluster_test.py FULL_ONLY BUILDS programs REQUIRES etcd COST 30 ${options})
penstock_check(workflow_upgrade COMMAND ${here}/upgrade_test.py FULL_ONLY BUILDS programs REQUIRES etcd
  PROPERTIES FIXTURES_REQUIRED release_ded253e ${options})
penstock_check(workflow_stored_graphs COMMAND ${here}/stored_graphs_test.py FULL_ONLY
  PROPERTIES FIXTURES_REQUIRED release_7bab2374 ${options})

foreach(name access base64 hangup oversized_headers print_config restore task_details)
  penstock_check(operations_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py FILTER unittest BUILDS programs
    REQUIRES python-grpc)
endforeach()
penstock_check(operations_cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/cluster_test.py FULL_ONLY FILTER unittest BUILDS programs
  REQUIRES python-grpc etcd COST 30)

penstock_check(memory_responses COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/responses_test.py Standalone DEFAULT --skip-slow
  FILTER unittest BUILDS penstock-broker REQUIRES python-grpc LABELS reliability COST 15)
penstock_check(memory_forwarded COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/responses_test.py Forwarded FULL_ONLY
  FILTER unittest BUILDS programs REQUIRES python-grpc etcd LABELS reliability COST 90)
penstock_check(memory_deliveries COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/deliveries_test.py DEFAULT --skip-slow
  FILTER unittest BUILDS programs REQUIRES python-grpc LABELS reliability COST 15)

# The mechanism behind the broker's warnings. Each warning is tested with its feature.
penstock_check(queue_warnings COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/queue_warnings_test.py LABELS quick
  FILTER unittest BUILDS penstock-broker penstock REQUIRES python-grpc)

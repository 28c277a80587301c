penstock_check(timeouts_stream COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/stream_test.py FILTER unittest BUILDS penstock-broker REQUIRES python-grpc LABELS quick)

# HTTP push and callbacks, with the real broker and worker. Every endpoint is on loopback.
set(run ${CMAKE_CURRENT_SOURCE_DIR}/run)
set(options FILTER unittest BUILDS programs REQUIRES python-grpc python-venv)
penstock_check(push_delivery COMMAND ${run} delivery_test.py ${options})
penstock_check(push_function COMMAND ${run} function_test.py ${options})
penstock_check(push_callbacks COMMAND ${run} callbacks_test.py DEFAULT --skip-slow ${options})
penstock_check(push_features COMMAND ${run} features_test.py ${options})
penstock_check(push_lost_results COMMAND ${run} lost_results_test.py ${options})
penstock_check(push_protocol COMMAND ${run} protocol_test.py ${options})
penstock_check(push_http2 COMMAND ${run} http2_test.py DEFAULT --skip-slow REQUIRES nginx openssl ${options})
penstock_check(push_authentication COMMAND ${run} authentication_test.py REQUIRES openssl ${options})
penstock_check(push_cluster COMMAND ${run} failover_test.py FULL_ONLY REQUIRES etcd
  PROPERTIES FIXTURES_REQUIRED release_ded253e ${options})

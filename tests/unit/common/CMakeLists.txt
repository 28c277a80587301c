penstock_test(common_test
  SOURCES coding_test.cc crc32c_test.cc cron_test.cc input_test.cc logging_test.cc random_test.cc service_manager_test.cc task_id_test.cc ticks_test.cc time_zone_test.cc
          leader_search_test.cc percent_encoding_test.cc units_test.cc
          json_test.cc prometheus_text_test.cc server_url_test.cc secret_file_test.cc subnet_test.cc crypto_test.cc
          ${PROJECT_SOURCE_DIR}/tests/reliability/fuzz/cron_fuzz.cc
  DEPENDS penstock_common penstock_crypto
  LABELS quick)

penstock_test(config_test
  SOURCES config_test.cc option_set_test.cc value_text_test.cc yaml_node_test.cc
  DEPENDS penstock_config
  LABELS quick)

penstock_test(channel_test
  SOURCES channel_release_test.cc channel_test.cc status_grpc_test.cc
  DEPENDS penstock_grpc penstock_test_network
  LABELS quick)

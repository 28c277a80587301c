penstock_test(rpc_test
  SOURCES admin_service_test.cc backup_calls_test.cc edge_parts_test.cc task_reader_test.cc task_service_test.cc
          work_stream_test.cc
  DEPENDS penstock_rpc penstock_fake_door penstock_storage penstock_records
  LABELS quick)

penstock_test(rpc_schedule_test
  SOURCES schedule_service_test.cc
  DEPENDS penstock_rpc penstock_fake_door penstock_storage penstock_records
  LABELS quick)

penstock_test(rpc_subscribe_test
  SOURCES subscribe_stream_test.cc
  DEPENDS penstock_rpc penstock_fake_door penstock_storage penstock_records
  LABELS quick)

penstock_test(rpc_server_test
  SOURCES connection_guard_test.cc grpc_process_test.cc grpc_server_test.cc listener_test.cc stall_detector_test.cc
          deferred_read_test.cc unfinished_budget_test.cc
  DEPENDS penstock_rpc penstock_test_network
  LABELS quick)

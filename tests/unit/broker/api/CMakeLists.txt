add_library(penstock_fake_door STATIC ${PROJECT_SOURCE_DIR}/tests/support/fake_door.cc)
target_include_directories(penstock_fake_door PUBLIC ${PROJECT_SOURCE_DIR})
target_link_libraries(penstock_fake_door PUBLIC penstock_common penstock_storage penstock_status_details
                                         PRIVATE penstock_options)
penstock_unoptimised(penstock_fake_door)

penstock_test(api_convert_test
  SOURCES convert_queue_test.cc convert_test.cc convert_throttle_test.cc convert_update_test.cc convert_worker_test.cc
          delivery_wire_test.cc
  DEPENDS penstock_api
  LABELS quick)

penstock_test(api_schedule_test
  SOURCES convert_schedule_test.cc
  DEPENDS penstock_api
  LABELS quick)

penstock_test(api_tasks_test
  SOURCES audit_log_test.cc bulk_core_test.cc bulk_jobs_test.cc methods_test.cc task_filter_test.cc where_test.cc
          ${PROJECT_SOURCE_DIR}/tests/reliability/fuzz/where_fuzz.cc
  DEPENDS penstock_api penstock_fake_door penstock_storage penstock_records
  LABELS quick)

penstock_test(api_stats_test
  SOURCES stats_test.cc
  DEPENDS penstock_api penstock_fake_door penstock_storage penstock_records
  LABELS quick)

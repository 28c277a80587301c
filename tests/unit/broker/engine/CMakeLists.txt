set(engine_support ${PROJECT_SOURCE_DIR}/tests/support/effect_recorder.cc
                   ${PROJECT_SOURCE_DIR}/tests/support/tsan_suppressions.cc)

penstock_test(engine_parts_test
  SOURCES commit_pipeline_test.cc core_clock_test.cc enqueue_pace_test.cc mailbox_test.cc partition_clock_test.cc ${engine_support}
  DEPENDS penstock_engine penstock_gated_store
  LABELS quick tsan)

# The slot is the server's, which needs gRPC; by itself it does not.
penstock_test(engine_test
  SOURCES engine_fixture.cc engine_failure_test.cc engine_slot_test.cc engine_stop_test.cc engine_test.cc
          ${PROJECT_SOURCE_DIR}/broker/server/engine_slot.cc ${engine_support}
  DEPENDS penstock_engine penstock_gated_store
  LABELS quick tsan)

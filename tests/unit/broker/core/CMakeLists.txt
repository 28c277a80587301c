penstock_test(core_test
  SOURCES core_life_test.cc group_share_test.cc key_order_test.cc newer_records_test.cc oldest_age_test.cc random_core_test.cc
          chosen_settings_test.cc idle_test.cc shared_coolings_test.cc
          producers_test.cc quarantine_test.cc quota_reserve_test.cc type_order_test.cc
  DEPENDS penstock_test_core
  LABELS quick)

penstock_test(core_parts_test
  SOURCES block_cache_test.cc block_summary_test.cc checkpoint_test.cc commit_builder_test.cc history_test.cc keys_test.cc lane_head_test.cc long_lane_test.cc min_set_test.cc backoff_test.cc
          heap_test.cc id_map_test.cc janitor_test.cc state_codec_test.cc task_block_test.cc timers_test.cc young_keys_test.cc
  DEPENDS penstock_test_core
  LABELS quick)

penstock_test(random_model_test
  SOURCES random_model_test.cc
  DEPENDS penstock_test_core
  LABELS quick)

penstock_test(rebuild_test
  SOURCES rebuild_test.cc
  DEPENDS penstock_test_core
  LABELS quick reliability)

penstock_test(schedules_test
  SOURCES schedules_test.cc
  DEPENDS penstock_test_core
  LABELS quick)

penstock_test(throttles_test
  SOURCES throttles_test.cc
  DEPENDS penstock_test_core
  LABELS quick)

penstock_test(explain_test
  SOURCES backlog_rate_test.cc explain_test.cc estimate_test.cc
  DEPENDS penstock_test_core
  LABELS quick)

penstock_test(mixed_simulation_test TIMEOUT 900
  SOURCES census.cc combinations_test.cc context.cc handler.cc invariants.cc operator.cc producer.cc pull_worker.cc
          simulation_test.cc specs.cc stream_worker.cc workload.cc
          deployer.cc scheduler.cc pins.cc release_checks.cc releases_test.cc
          follow_ups_test.cc single_attempt_test.cc stuck_cleanup_test.cc stuck_handlers_test.cc unique_keys_test.cc
          stored_bytes_test.cc quota_test.cc
          key_index_test.cc key_scope_test.cc superseded_test.cc blocked_keys_test.cc
          erasure_test.cc
          named_costs_test.cc rate_window_test.cc
          files.cc output.cc output_test.cc
          send_budget_test.cc
          dead_hooks_test.cc timeouts_test.cc
          UNIT conditions_test.cc deploy_hooks_test.cc signal_with_start_test.cc
  DEPENDS penstock_cluster_simulation penstock_test_core
  LABELS quick reliability
  COST 30)

penstock_check(mixed_simulation_seeds FULL_ONLY
  COMMAND ${CMAKE_COMMAND} -E env PENSTOCK_SEEDS=1000 $<TARGET_FILE:mixed_simulation_test> --gtest_filter=MixedSimulationTest.*
  BUILDS mixed_simulation_test LABELS reliability COST 200 TIMEOUT 3600)

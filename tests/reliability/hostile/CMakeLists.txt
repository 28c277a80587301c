# Hostile and careless clients: docs/operations/security.md.
penstock_program(penstock-hostile
  SOURCES attacks.cc call_attacks.cc connection_attacks.cc honest.cc main.cc raw_http2.cc worker_attacks.cc
  DEPENDS penstock_chaos_round penstock_client penstock_worker penstock_test_network)
target_include_directories(penstock-hostile SYSTEM PRIVATE ${CLI11_INCLUDE_DIR})
add_dependencies(penstock-hostile penstock-broker)
penstock_tool(penstock-hostile)

# Beside the crowd an honest call may wait for a minute on a busy machine: by hand.
penstock_check(hostile_clients COMMAND penstock-hostile --seconds 1.5 --without rapid_reset_crowd
  FULL_ONLY BUILDS penstock-hostile LABELS reliability COST 90 PROCESSORS 2)

# Real processes with faults: docs/reference/reliability.md.

penstock_library(penstock_chaos_round
  SOURCES chaos_broker.cc chaos_round.cc recorder.cc
  DEPENDS penstock_client penstock_histcheck_rules penstock_test_process penstock_test_network)

penstock_program(penstock-chaos-actor
  SOURCES actor_main.cc producer_actor.cc session_tap.cc worker_actor.cc
  DEPENDS penstock_chaos_round penstock_worker)
target_include_directories(penstock-chaos-actor SYSTEM PRIVATE ${CLI11_INCLUDE_DIR})

penstock_program(penstock-chaos SOURCES main.cc DEPENDS penstock_chaos_round)
target_include_directories(penstock-chaos SYSTEM PRIVATE ${CLI11_INCLUDE_DIR})
add_dependencies(penstock-chaos penstock-broker penstock-chaos-actor penstock-histcheck)
penstock_unoptimised(penstock_chaos_round penstock-chaos-actor penstock-chaos)

penstock_check(chaos_rounds COMMAND penstock-chaos DEFAULT --count 15 FULL --count 60
  BUILDS penstock-chaos LABELS reliability COST 20 PROCESSORS 2)

penstock_test(chaos_test
  SOURCES chaos_test.cc tcp_relay_test.cc
  DEPENDS penstock_chaos_round
  LABELS reliability)
add_dependencies(chaos_test penstock-broker penstock-chaos-actor penstock-histcheck)

# Judges histories; knows nothing of the broker.
set(PENSTOCK_UNITY_LOCAL_NAMES Judge Group)
penstock_library(penstock_histcheck_rules
  SOURCES brought.cc bulk.cc changes.cc checker.cc counters.cc filter.cc history.cc index.cc keys.cc places.cc
          reports.cc searches.cc shares.cc throttles.cc ticks.cc unique.cc waiting.cc)
target_include_directories(penstock_histcheck_rules SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
unset(PENSTOCK_UNITY_LOCAL_NAMES)
penstock_program(penstock-histcheck SOURCES main.cc DEPENDS penstock_histcheck_rules)

penstock_test(checker_test
  SOURCES reports_test.cc rules_test.cc checker_test.cc ticks_test.cc keys_test.cc
  DEPENDS penstock_histcheck_rules
  LABELS quick reliability)

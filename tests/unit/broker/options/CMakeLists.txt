penstock_test(broker_options_test
  SOURCES options_test.cc
  DEPENDS penstock_broker_options
  LABELS quick)

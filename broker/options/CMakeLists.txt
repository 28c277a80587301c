penstock_library(penstock_broker_options
  SOURCES option_declarations.cc options.cc
  DEPENDS penstock_config penstock_messages
  PRIVATE_DEPENDS penstock_access penstock_http penstock_web_server)

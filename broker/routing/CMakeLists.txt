# Where a call goes in a cluster. The decisions need no gRPC.
penstock_library(penstock_routing
  SOURCES balance.cc cooling_outbox.cc cooling_spreader.cc destination.cc forwarder.cc partition_router.cc stream_proxy.cc
  DEPENDS penstock_api penstock_member)

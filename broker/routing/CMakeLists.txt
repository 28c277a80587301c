# Where a call goes in a cluster with partitions. The decisions and the merging need no gRPC.
penstock_library(penstock_routing
  SOURCES balance.cc cooling_outbox.cc cooling_spreader.cc destination.cc forwarder.cc merging.cc partition_router.cc
  DEPENDS penstock_api penstock_member)

penstock_library(penstock_server
  SOURCES
    access_watch.cc
    backup_keeper.cc
    broker_metrics.cc
    certificate_watch.cc
    cluster_keeper.cc
    disk_guard.cc
    engine_slot.cc
    memory_broker.cc
    partition.cc
    process_usage.cc
    queue_series.cc
    scrubber.cc
    self_probe.cc
    server.cc
    web_edge.cc
  DEPENDS penstock_broker_options penstock_engine penstock_http penstock_member penstock_rocksdb_store penstock_rpc penstock_web prometheus-cpp::core)

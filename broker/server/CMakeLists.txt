penstock_library(penstock_server
  SOURCES
    access_watch.cc
    cluster_keeper.cc
    engine_slot.cc
  COLD
    access_refusals.cc
    broker_metrics.cc
    certificate_watch.cc
    cluster_watch.cc
    compaction_keeper.cc
    core_scrape.cc
    demand_route.cc
    disk_guard.cc
    memory_broker.cc
    partition.cc
    port_reservations.cc
  UNIT
    partition_findings.cc partition_keeper.cc
    process_usage.cc
    queue_series.cc
    scrubber.cc
    self_probe.cc
    server.cc
    serving_check.cc
    sqs_port.cc
    web_edge.cc
  DEPENDS penstock_backup penstock_broker_options penstock_compaction penstock_engine penstock_http penstock_member penstock_rocksdb_store penstock_routing penstock_rpc penstock_sqs_http penstock_web prometheus-cpp::core)

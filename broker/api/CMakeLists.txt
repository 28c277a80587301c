# What callers may ask, in the core's words and back; no transport. The simulation runs a part of it, too.
penstock_library(penstock_api
  SOURCES
    api.cc
    backup_calls.cc
    bulk_calls.cc
    bulk_core.cc
    bulk_job.cc
    bulk_jobs.cc
    command_poster.cc
    convert.cc
    convert_queue.cc
    convert_schedule.cc
    convert_throttle.cc
    convert_worker.cc
    delivery_wire.cc
    fields.cc
    methods.cc
    open_calls.cc
    page_token.cc
    queue_calls.cc
    rate_meter.cc
    read_pool.cc
    rerun.cc
    schedule_calls.cc
    status_calls.cc
    status_feed.cc
    task_calls.cc
    task_filter.cc
    task_reader.cc
    task_walk.cc
    task_watch.cc
    throttle_calls.cc
    ticket_table.cc
    update_task.cc
    wait_task.cc
    where.cc
  DEPENDS penstock_common penstock_messages penstock_status_details absl::flat_hash_map absl::flat_hash_set
  PRIVATE_DEPENDS penstock_storage penstock_records absl::strings fmt::fmt PkgConfig::PENSTOCK_XXHASH)
target_include_directories(penstock_api SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})

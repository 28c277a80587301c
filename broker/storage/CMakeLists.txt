# Everything that needs no RocksDB, so that the core's and the engine's ThreadSanitizer builds stay free of it.
penstock_library(penstock_storage
  SOURCES
    applied.cc
    block_outline.cc
    block_summary.cc
    commit_batch.cc
    envelope.cc
    history.cc
    history_addresses.cc
    identifiers.cc
    named_costs.cc
    memory_store.cc
    payload_preview.cc
    reclaim_plan.cc
    task_block.cc
    task_records.cc
  DEPENDS penstock_model penstock_common penstock_records absl::flat_hash_map absl::function_ref absl::span absl::status absl::statusor
  PRIVATE_DEPENDS PkgConfig::PENSTOCK_XXHASH)

add_subdirectory(disk)

penstock_library(penstock_rpc
  SOURCES
    bidi_call.cc
    deferred_read.cc
    enqueue_stream.cc
    grpc_process.cc
    grpc_server.cc
    server_credentials.cc
    services.cc
    work_stream.cc
    work_stream_outbox.cc
    guard/call_counts.cc
    guard/connection_guard.cc
    guard/listener.cc
    guard/open_connections.cc
    guard/probe.cc
    guard/stall_detector.cc
    guard/tls_files.cc
    guard/unfinished_budget.cc
  DEPENDS penstock_api penstock_common penstock_proto penstock_grpc absl::flat_hash_map
  PRIVATE_DEPENDS penstock_storage penstock_records absl::flat_hash_set absl::strings fmt::fmt gRPC::grpc++_reflection
                  OpenSSL::SSL PkgConfig::PENSTOCK_XXHASH)
target_include_directories(penstock_rpc SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})

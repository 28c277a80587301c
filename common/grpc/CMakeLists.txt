penstock_library(penstock_grpc
  SOURCES address_monitor.cc certificates.cc channel.cc client_tls.cc dns_refresh.cc draining_channel.cc grpc_log.cc grpc_threads.cc
          grpc_time.cc loopback.cc polled_stream.cc resolve.cc route.cc status_grpc.cc timed_wire.cc tls_problem.cc token.cc
          token_function.cc
  DEPENDS penstock_status_details penstock_proto
  PRIVATE_DEPENDS OpenSSL::SSL)
if(TARGET absl::log_initialize)
  target_link_libraries(penstock_grpc PRIVATE absl::log_globals absl::log_initialize absl::log_sink_registry)
endif()

# What the runtime decides and the threads that run handlers; no gRPC here, so that their ThreadSanitizer build stays free of it.
penstock_library(penstock_worker_core
  SOURCES crew.cc executor.cc fencing.cc handler_run.cc monitoring/metrics.cc outcome.cc report_text.cc run_queue.cc
          typed/handlers.cc hooks/attempt.cc hooks/runner.cc unknown_fields.cc worker_core.cc
          steps/body.cc steps/callback.cc steps/codec.cc steps/connection.cc steps/failures.cc steps/gate.cc steps/history.cc
          steps/journal.cc steps/map.cc steps/parallel.cc steps/patched.cc steps/replay_log.cc steps/run.cc steps/scheduler.cc
          steps/status.cc steps/step_call.cc steps/waits.cc
          output/call_pool.cc output/context.cc output/costs.cc output/sender.cc output/writer.cc steps/emit.cc
          COLD exception_types.cc failure_log.cc files/context.cc middleware_thread.cc steps/body_error.cc steps/error_codec.cc
  DEPENDS penstock_task_spec absl::flat_hash_map absl::node_hash_map
  PRIVATE_DEPENDS ZLIB::ZLIB)
penstock_library(penstock_worker
  SOURCES broker_session.cc frame_convert.cc hooks/dead_event.cc options.cc periodic/upserter.cc steps/grpc_transport.cc
          stop_signals.cc worker.cc
  DEPENDS penstock_worker_core penstock_grpc penstock_client)
penstock_public(worker
  HEADERS worker/worker.h worker/fencing.h worker/json_handler.h worker/plugin.h worker/plugin_cpp.h)

# A separate library, so that other workers do not need libmicrohttpd.
if(TARGET penstock_http_server)
  penstock_library(penstock_health_server
    SOURCES health_server.cc monitoring/routes.cc
    DEPENDS penstock_worker penstock_http_server)
  penstock_public(health_server HEADERS worker/health_server.h)
endif()

if(PENSTOCK_BUILD_PROGRAMS)
  add_subdirectory(examples/report)
  add_subdirectory(daemon)
endif()
if(penstock_build_relay)
  add_subdirectory(relay)
endif()
if(PENSTOCK_BUILD_EXAMPLES)
  add_subdirectory(examples)
endif()

# Between the library's structs and the API's messages; without gRPC, for the worker runtime makes tasks, too.
penstock_library(penstock_task_spec
  SOURCES middleware/apply.cc task_spec.cc trace_context.cc workflow_spec.cc
          typed/codec.cc typed/json_document.cc typed/options.cc typed/protobuf.cc
  COLD    files/local.cc files/spec.cc files/transfer.cc
  DEPENDS penstock_status_details
  PRIVATE_DEPENDS penstock_crypto)
penstock_library(penstock_client
  SOURCES async_failures.cc backoff.cc client.cc enqueue_stream.cc grpc_bulk.cc grpc_calls.cc grpc_client.cc grpc_queues.cc grpc_schedules.cc
          grpc_cursors.cc grpc_throttles.cc grpc_workflows.cc fork_guard.cc generic_call.cc task_streams.cc upsert.cc wait_calls.cc
          cache/calls.cc outbox/enqueue.cc pending_enqueues.cc spool/delivery.cc spool/files.cc spool/format.cc spool/handover.cc
          spool/installation.cc spool/spool.cc spool/writer.cc
  COLD    fake_bulk.cc fake_client.cc fake_queues.cc fake_schedules.cc fake_throttles.cc
          grpc_deletion.cc lookup/keys.cc files/calls.cc files/in_memory.cc files/uploads.cc many/enqueue_all.cc many/wait_all.cc
          outbox/uid_calls.cc
  DEPENDS penstock_task_spec penstock_grpc
  PRIVATE_DEPENDS penstock_api_json penstock_crypto)
penstock_public(client
  HEADERS client/client.h client/fake_client.h client/json.h client/outbox/enqueue.h client/trace_context.h
          client/typed/task_definition.h
  common/log_sink.h
          common/status_details.h)

if(PENSTOCK_BUILD_PROGRAMS)
  add_subdirectory(cli)
endif()
if(PENSTOCK_BUILD_EXAMPLES)
  add_subdirectory(examples)
endif()

# The contract (penstock/v1) and what brokers store and tell each other (penstock/internal/v1), which no client includes.
set(api_protos penstock/v1/task.proto penstock/v1/task_service.proto penstock/v1/worker_service.proto
               penstock/v1/admin_service.proto penstock/v1/schedule_service.proto penstock/v1/throttle_service.proto
               penstock/v1/bulk_service.proto penstock/v1/access_service.proto penstock/v1/cluster_service.proto
               penstock/v1/stats_service.proto penstock/v1/dev_service.proto penstock/v1/workflow_service.proto
               penstock/v1/source_service.proto penstock/v1/broadcast_service.proto penstock/v1/output_service.proto
               penstock/v1/file_service.proto penstock/v1/finding.proto)
set(service_protos penstock/v1/task_service.proto penstock/v1/worker_service.proto penstock/v1/admin_service.proto
                   penstock/v1/schedule_service.proto penstock/v1/throttle_service.proto penstock/v1/bulk_service.proto
                   penstock/v1/access_service.proto penstock/v1/cluster_service.proto penstock/v1/stats_service.proto
                   penstock/v1/dev_service.proto penstock/v1/workflow_service.proto penstock/v1/source_service.proto
                   penstock/v1/broadcast_service.proto penstock/v1/output_service.proto penstock/v1/file_service.proto)
set(link_protos penstock/internal/v1/link.proto penstock/internal/v1/etcd.proto)
set(record_protos penstock/internal/v1/records.proto penstock/internal/v1/journal.proto penstock/internal/v1/erasure.proto
                  penstock/internal/v1/output.proto penstock/internal/v1/files.proto penstock/internal/v1/uids.proto
                  penstock/internal/v1/bindings.proto)
set(error_protos penstock/internal/v1/error_details.proto)
set(out ${CMAKE_CURRENT_BINARY_DIR})

function(penstock_generate outvar)
  cmake_parse_arguments(ARG "GRPC" "" "PROTOS" ${ARGN})
  set(sources)
  foreach(proto ${ARG_PROTOS})
    string(REGEX REPLACE "\\.proto$" "" stem ${proto})
    set(produced ${out}/${stem}.pb.cc ${out}/${stem}.pb.h)
    set(args --cpp_out=${out})
    set(tool)
    if(ARG_GRPC)
      set(produced ${out}/${stem}.grpc.pb.cc ${out}/${stem}.grpc.pb.h)
      set(args --grpc_out=${out} --plugin=protoc-gen-grpc=$<TARGET_FILE:gRPC::grpc_cpp_plugin>)
    endif()
    add_custom_command(
      OUTPUT ${produced}
      COMMAND protobuf::protoc -I ${CMAKE_CURRENT_SOURCE_DIR} ${args} ${CMAKE_CURRENT_SOURCE_DIR}/${proto}
      DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${proto} VERBATIM)
    list(APPEND sources ${produced})
  endforeach()
  set(${outvar} ${sources} PARENT_SCOPE)
endfunction()

penstock_generate(api_sources PROTOS ${api_protos})
penstock_generate(service_sources GRPC PROTOS ${service_protos})
penstock_generate(record_sources PROTOS ${record_protos})
penstock_generate(link_sources PROTOS ${link_protos})
penstock_generate(link_service_sources GRPC PROTOS penstock/internal/v1/link.proto)
penstock_generate(error_sources PROTOS ${error_protos})
penstock_generate(backup_sources PROTOS penstock/internal/v1/backup_peer.proto)
penstock_generate(backup_service_sources GRPC PROTOS penstock/internal/v1/backup_peer.proto)
penstock_generate(sqs_sources PROTOS penstock/internal/v1/sqs.proto)
# The contract with its comments, of which the broker makes its OpenAPI document.
list(TRANSFORM api_protos PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/ OUTPUT_VARIABLE api_files)
add_custom_command(
  OUTPUT ${out}/api.descriptors
  COMMAND protobuf::protoc -I ${CMAKE_CURRENT_SOURCE_DIR} --include_imports --include_source_info
          --descriptor_set_out=${out}/api.descriptors ${api_files}
  DEPENDS ${api_files} VERBATIM)
add_custom_target(penstock_api_descriptors DEPENDS ${out}/api.descriptors)
if(PROJECT_IS_TOP_LEVEL)
  # For tools that read the code without building it.
  add_custom_target(generated_sources DEPENDS ${api_sources} ${service_sources} ${record_sources} ${error_sources}
                                              ${link_sources} ${link_service_sources} ${backup_sources} ${backup_service_sources}
                                              ${sqs_sources})
endif()

set(PENSTOCK_UNITY_LOCAL_NAMES schemas file_default_instances file_message_globals _static_init2_)
function(penstock_generated_library name)
  set(headers ${ARGN})
  list(FILTER headers INCLUDE REGEX "\\.h$")
  list(REMOVE_ITEM ARGN ${headers})
  add_library(${name} STATIC ${headers})
  penstock_sources(${name} ${ARGN})
  target_compile_features(${name} PUBLIC cxx_std_23)
  set_target_properties(${name} PROPERTIES POSITION_INDEPENDENT_CODE ON)
  penstock_include_inside(${name} ${out} SYSTEM)
endfunction()

# penstock_mark_cold(SOURCES): moves the administrative services to the end of the list SOURCES, after the keyword COLD.
function(penstock_mark_cold sources)
  set(cold ${${sources}})
  list(FILTER cold INCLUDE REGEX "/((access|admin|broadcast|bulk|cluster|dev|schedule|stats|throttle)_service|finding)[^/]*$")
  list(REMOVE_ITEM ${sources} ${cold})
  set(${sources} ${${sources}} COLD ${cold} PARENT_SCOPE)
endfunction()
penstock_mark_cold(api_sources)
penstock_mark_cold(service_sources)

# Messages need Protobuf only; services need gRPC.
penstock_generated_library(penstock_messages ${error_sources} ${api_sources})
penstock_generated_library(penstock_proto ${service_sources})
penstock_generated_library(penstock_records ${record_sources})
penstock_generated_library(penstock_link_proto ${link_sources} ${link_service_sources})
penstock_generated_library(penstock_backup_proto COLD ${backup_sources} ${backup_service_sources})
penstock_generated_library(penstock_sqs_proto ${sqs_sources})
penstock_cold_code(penstock_proto)
target_link_libraries(penstock_backup_proto PUBLIC penstock_messages gRPC::grpc++)
target_link_libraries(penstock_messages PUBLIC protobuf::libprotobuf)
target_link_libraries(penstock_proto PUBLIC penstock_messages gRPC::grpc++)
target_link_libraries(penstock_records PUBLIC protobuf::libprotobuf)
target_link_libraries(penstock_link_proto PUBLIC protobuf::libprotobuf gRPC::grpc++)
target_link_libraries(penstock_sqs_proto PUBLIC protobuf::libprotobuf)

configure_file(version.h.in ${PROJECT_BINARY_DIR}/generated/common/version.h @ONLY)

# No gRPC here, so that the core, the engine and their ThreadSanitizer build stay free of it.
penstock_library(penstock_common
  SOURCES ansi.cc cgroup/limits.cc clock.cc coding.cc crc32c.cc cron.cc input.cc leader_search.cc log_message.cc logging.cc name_hash.cc names.cc peer.cc placement.cc
          http/listen_address.cc percent_encoding.cc random.cc service_manager.cc task_id.cc ticks.cc time_zone.cc units.cc utf8.cc written_values.cc
          hangup.cc prometheus_text.cc secret_file.cc server_url.cc subnet.cc
          json/media_type.cc json/syntax.cc warnings/log.cc
  DEPENDS absl::status absl::statusor absl::strings absl::time fmt::fmt Threads::Threads spdlog::spdlog)
penstock_include_inside(penstock_common ${PROJECT_BINARY_DIR}/generated)

penstock_library(penstock_status_details
  SOURCES status_details.cc
  DEPENDS penstock_common penstock_messages)

add_subdirectory(crypto)
add_subdirectory(grpc)
add_subdirectory(json)
if(TARGET PkgConfig::PENSTOCK_MICROHTTPD)
  add_subdirectory(http)
endif()
if(NOT missing_for_broker)
  add_subdirectory(config)
  add_subdirectory(access)
  add_subdirectory(profiling)
endif()

penstock_library(penstock_worker_daemon
  SOURCES
    command_handler.cc daemon_options.cc environment.cc error_lines.cc output_lines.cc failure_cause.cc guard.cc handler_checks.cc launcher.cc
    plugin_host.cc process_tree.cc program.cc run_files.cc task_json.cc follow_up_file.cc write_order.cc
    file_directories.cc run_directory.cc
  UNIT
    push/address.cc push/aws_signature.cc push/body.cc push/credentials.cc push/excerpt.cc push/handler.cc push/headers.cc
    push/http_client.cc push/options.cc push/request.cc push/response.cc push/signature.cc push/url.cc
  DEPENDS penstock_api_json penstock_config penstock_http_client penstock_worker ${CMAKE_DL_LIBS}
  PRIVATE_DEPENDS penstock_crypto PkgConfig::PENSTOCK_RE2 ZLIB::ZLIB)
penstock_program(penstock-worker
  SOURCES main.cc
  DEPENDS penstock_health_server penstock_profiling penstock_worker_daemon)
penstock_jemalloc(penstock-worker allocator.cc)

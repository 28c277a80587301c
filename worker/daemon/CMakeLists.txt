penstock_library(penstock_worker_daemon
  SOURCES
    command_handler.cc daemon_options.cc environment.cc error_lines.cc failure_cause.cc guard.cc handler_checks.cc launcher.cc
    plugin_host.cc process_tree.cc program.cc run_files.cc task_json.cc
  DEPENDS penstock_api_json penstock_config penstock_worker ${CMAKE_DL_LIBS}
  PRIVATE_DEPENDS PkgConfig::PENSTOCK_RE2)
penstock_program(penstock-worker
  SOURCES main.cc
  DEPENDS penstock_health_server penstock_profiling penstock_worker_daemon)
penstock_jemalloc(penstock-worker allocator.cc)

# The program is thin, so that tests can run its commands in their own process.
penstock_library(penstock_cli
  SOURCES bench/consumers.cc bench/histogram.cc bench/interrupt.cc bench/producer.cc enqueue_lines.cc batch_sender.cc payload_reader.cc json_payload.cc
  COLD    access_command.cc token_command.cc app.cc arguments.cc audit_command.cc backup_command.cc storage_command.cc bench/bench_command.cc bulk_command.cc bulk_run.cc selection.cc
          cluster_choice.cc cluster_command.cc cluster_resume.cc cluster_text.cc completion.cc connection.cc console.cc context.cc
          dead_letters.cc queue_kinds.cc workflow/value_text.cc field_errors.cc
          dead_command.cc enqueue_command.cc estimate_text.cc help.cc permissions.cc debug/http_get.cc debug/profile_command.cc
  UNIT    key_command.cc live_terminal.cc output.cc queue_command.cc finding_text.cc queue_resets.cc queue_watch.cc schedule_command.cc status_command.cc
          cost_option.cc
          status_screen.cc table.cc task_change_command.cc task_command.cc task_fields.cc task_filter_options.cc task_lists.cc
          celery_task.cc task_view.cc task_wait.cc throttle_command.cc tls_command.cc top_command.cc worker_command.cc stats_command.cc yaml_output.cc
          deletion.cc task_delete_command.cc task_selector.cc task_stream_command.cc files/attach.cc files/file_commands.cc
  UNIT    workflow/definition.cc workflow/source_map.cc workflow/task_options.cc workflow/view.cc workflow/workflow_command.cc
          workflow/yaml_document.cc bench/workflow_bench.cc spool_command.cc cache_command.cc source_command.cc source_view.cc
          bench/bench_queue.cc bench/bench_result.cc bench/bench_run.cc workflow/graph_lint.cc workflow/placeholders.cc workflow/releases.cc
  DEPENDS penstock_replica penstock_client penstock_worker penstock_grpc penstock_common fmt::fmt
  PRIVATE_DEPENDS penstock_access penstock_config OpenSSL::Crypto PkgConfig::PENSTOCK_UTF8PROC)
target_include_directories(penstock_cli SYSTEM PRIVATE ${CLI11_INCLUDE_DIR} ${NLOHMANN_JSON_INCLUDE_DIR})

penstock_program(penstock SOURCES main.cc DEPENDS penstock_cli)
penstock_jemalloc(penstock)

# At -O3 GCC 12 takes the strings in a table's list of cells for uninitialised, some hundred times.
target_compile_options(penstock_cli PRIVATE $<$<AND:$<CXX_COMPILER_ID:GNU>,$<CONFIG:Release>>:-Wno-maybe-uninitialized>)

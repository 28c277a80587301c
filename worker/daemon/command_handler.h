#ifndef PENSTOCK_WORKER_DAEMON_COMMAND_HANDLER_H_
#define PENSTOCK_WORKER_DAEMON_COMMAND_HANDLER_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "worker/worker.h"

namespace penstock {

// A program that handles tasks of a type.
//
//   in    the payload on standard input, or in a file; what the task is in variables and in a file
//         (daemon/environment.h). The file PENSTOCK_CHECKPOINT_FILE holds what an attempt before this one saved.
//   out   standard output is the result. Lines on standard error are kept with the task, but some are for the daemon:
//         progress, and when to run it again (daemon/error_lines.h). What it writes into PENSTOCK_CHECKPOINT_FILE is
//         saved within a second, and when it ends without success; a file that is renamed over it is never seen half
//         written. Tasks that it writes into PENSTOCK_ENQUEUE_FILE, JSON objects (daemon/task_json.h), are enqueued in
//         the commit that completes this one, or not at all. A checkpoint stores those that were written before it.
//   files PENSTOCK_INPUT_DIR has the task's input files. The files in PENSTOCK_OUTPUT_DIR are attached after a success.
//   end   exit code 0: completed. One of reject_exit_codes: dead, rejected. Any other, or a signal: the attempt failed,
//         or was snoozed if it said so. The error's message is the last line of standard error, its detail those before
//         it. On cancel and timeout the program and all that it started get SIGTERM, and SIGKILL kill_grace later; half
//         a second later at most when the worker ends or the task is another worker's. What the program leaves running
//         is killed when it ends, and everything when the worker is killed (daemon/guard.h).
struct CommandOptions {
  std::vector<std::string> command;  // the program and its arguments; no shell
  bool payload_in_file = false;
  std::string directory;  // to run in; empty: the daemon's
  // In place of the inherited variables (daemon/environment.h), or beside them. No value: without that one of these;
  // any other is empty.
  std::vector<std::pair<std::string, std::optional<std::string>>> environment;
  std::string result_content_type = "application/octet-stream";
  uint64_t result_max = 1 << 20;
  std::vector<int> reject_exit_codes = {65};  // EX_DATAERR
  absl::Duration kill_grace = absl::Seconds(5);
  uint64_t memory_max = 0;       // bytes of address space; 0: no limit
  uint64_t cpu_seconds_max = 0;  // then SIGXCPU, and SIGKILL a second later; 0: no limit
  uint64_t open_files_max = 1'024;
  std::string endpoint;  // the worker's broker, for PENSTOCK_ENDPOINT
};

// The longest that a run may take to end once it was told to (HandlerOptions::end_grace).
absl::Duration EndGrace(const CommandOptions& options);

// Runs the program for one task. Thread-safe.
Outcome RunCommand(const CommandOptions& options, TaskContext& context, std::string_view payload);

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_COMMAND_HANDLER_H_

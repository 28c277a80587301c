#ifndef PENSTOCK_WORKER_DAEMON_ENVIRONMENT_H_
#define PENSTOCK_WORKER_DAEMON_ENVIRONMENT_H_

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "worker/daemon/command_handler.h"
#include "worker/daemon/file_directories.h"
#include "worker/daemon/run_files.h"
#include "worker/task_context.h"

namespace penstock {

// Replaces each ${NAME} in a configured value with the worker's variable, and each $${ with ${. The error says what to
// write instead.
absl::StatusOr<std::string> ExpandVariables(std::string_view value);

// What every run of a program gets: the worker's PATH, HOME, TZ, TMPDIR, locale and endpoint, and what the
// configuration sets, in place of them or beside.
std::map<std::string, std::string> ConfiguredVariables(const CommandOptions& options);

// These and what the task is, as NAME=value, each name once. docs/guides/handlers.md lists them.
std::vector<std::string> VariablesOfRun(const CommandOptions& options, const TaskContext& context,
                                        const RunFiles& files, const FileDirectories& directories);

// The same about the task as JSON, for texts that no variable can hold as they are: what two names of headers have in
// common, lines in tags, zero bytes, headers of more than 128 KiB.
std::string TaskAsJson(const TaskContext& context);

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_ENVIRONMENT_H_

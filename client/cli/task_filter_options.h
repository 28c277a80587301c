#ifndef PENSTOCK_CLIENT_CLI_TASK_FILTER_OPTIONS_H_
#define PENSTOCK_CLIENT_CLI_TASK_FILTER_OPTIONS_H_

// The options that say which tasks: of lists, and of bulk jobs.

#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "client/cli/arguments.h"
#include "client/cli/context.h"
#include "penstock/v1/task.pb.h"

namespace penstock::cli {

struct TaskFilterOptions {
  v1::TaskFilter filter;  // but for these times
  std::optional<Moment> created_after;
  std::optional<Moment> created_before;
  bool skip_payloads = false;
  std::string empty_option;  // one that was given an empty value, and so matches every task
};

// --state, several times or several with commas, of these states.
void AddStateOption(CLI::App& command, TaskFilterOptions* out, const std::vector<v1::TaskState>& states);
// All the others.
void AddTaskFilterOptions(CLI::App& command, TaskFilterOptions* out);

v1::TaskFilter MakeFilter(const TaskFilterOptions& options, absl::Time now);
// An empty value, as from an unset shell variable, fails a bulk job, and causes a warning in a list.
absl::Status CheckEmptyOption(CommandContext& context, const TaskFilterOptions& options, bool is_job);
// What it says for people: "dead, of type mail.send, payload.customer == 42"; of an empty one "all".
std::string Describe(const v1::TaskFilter& filter);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_TASK_FILTER_OPTIONS_H_

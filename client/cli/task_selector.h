#ifndef PENSTOCK_CLIENT_CLI_TASK_SELECTOR_H_
#define PENSTOCK_CLIENT_CLI_TASK_SELECTOR_H_

// The tasks that a command acts on: IDs, or a queue and a unique key.

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "CLI/CLI.hpp"
#include "absl/status/statusor.h"
#include "client/cli/context.h"
#include "client/workflow.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::cli {

struct TaskSelector {
  std::vector<std::string> ids;
  std::string queue;
  std::string unique_key;
  std::string type;
  std::optional<std::string> group;

  UniqueKeyHolder key() const { return {queue, unique_key, type, group}; }
};

// Adds --unique-key, which rejects an empty value and needs the command's --queue option.
CLI::Option* AddUniqueKeyOption(CLI::App& command, std::string* out);
// Adds --type and the option for the group, which choose among the tasks with a unique key.
void AddKeyScopeOptions(CLI::App& command, TaskSelector* out, const std::string& group_option = "--group");
// These add the argument `name`, which is TASK or WORKFLOW, with --queue and --unique-key as its alternative.
void AddTaskSelector(CLI::App& command, TaskSelector* out, const std::string& name = "TASK");
void AddSingleTaskSelector(CLI::App& command, TaskSelector* out, const std::string& name = "TASK");

// InvalidArgument unless the selector has either IDs or a key.
absl::Status CheckSelector(const TaskSelector& selector);
// Looks up the key once, so that all calls of a command concern the same task. Returns at least one ID.
absl::StatusOr<std::vector<std::string>> SelectTasks(CommandContext& context, const TaskSelector& selector);
absl::StatusOr<std::string> SelectTask(CommandContext& context, const TaskSelector& selector);
// CommandContext::ForEach for the selected tasks.
absl::StatusOr<int> ForEachTask(CommandContext& context, const TaskSelector& selector,
                                const std::function<absl::Status(const std::string&)>& visit);
// Leaves the lookup to the broker, which cancels both the holder of the key and its successor.
absl::StatusOr<int> CancelByKey(
    CommandContext& context, const TaskSelector& selector, v1::CancelTaskRequest request,
    const std::function<std::string(const v1::CancelTaskRequest&, const v1::CancelTaskResponse&)>& say);

// Whether the text has the form of a task ID or of an outbox row's uid.
bool MayNameTask(const std::string& text);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_TASK_SELECTOR_H_

#include "client/cli/task_selector.h"

#include "absl/strings/ascii.h"
#include "client/cli/calls.h"
#include "client/cli/output.h"
#include "client/lookup/keys.h"
#include "common/random.h"
#include "common/status_details.h"
#include "common/task_id.h"

namespace penstock::cli {
namespace {

void AddLookupOptions(CLI::App& command, TaskSelector* out) {
  CLI::Option* const queue = AddText(command, "-q,--queue", &out->queue, "QUEUE", "Look up --unique-key in this queue");
  queue->needs(AddUniqueKeyOption(command, &out->unique_key));
  AddKeyScopeOptions(command, out);
}

}  // namespace

CLI::Option* AddUniqueKeyOption(CLI::App& command, std::string* out) {
  return AddText(command, "--unique-key", out, "KEY", "Instead of an ID, use the newest task with this key")
      ->check(RejectEmpty)
      ->needs("--queue");
}

void AddKeyScopeOptions(CLI::App& command, TaskSelector* out, const std::string& group_option) {
  AddText(command, "--type", &out->type, "TYPE", "Look up the key in this type; with an ID, fail if the type differs")
      ->check(RejectEmpty);
  AddText(command, group_option, &out->group, "GROUP", "Look up the key in this group; '' means no group")
      ->needs("--queue");
}

void AddTaskSelector(CLI::App& command, TaskSelector* out, const std::string& name) {
  AddNames(command, name, &out->ids, "One or more " + absl::AsciiStrToLower(name) + " IDs")->required(false);
  AddLookupOptions(command, out);
}

void AddSingleTaskSelector(CLI::App& command, TaskSelector* out, const std::string& name) {
  const auto add = [out](const std::string& id) { out->ids.push_back(id); };
  AddText(command, name, add, name, "The " + absl::AsciiStrToLower(name) + " ID");
  AddLookupOptions(command, out);
}

bool MayNameTask(const std::string& text) {
  const bool may_be_uuid = (text.size() == 32 || text.size() == 36) &&
                           text.find_first_not_of("0123456789abcdefABCDEF-") == std::string::npos;
  return may_be_uuid || TaskId::Parse(text).has_value();
}

absl::Status CheckSelector(const TaskSelector& selector) {
  if (selector.unique_key.empty()) {
    if (selector.group) return absl::InvalidArgumentError("a group selects a task only together with --unique-key");
    return selector.ids.empty() ? absl::InvalidArgumentError("an ID is required, or --queue with --unique-key")
                                : absl::OkStatus();
  }
  if (!selector.ids.empty()) return absl::InvalidArgumentError("use either an ID or --unique-key, not both");
  return key_lookup::Validate(selector.queue, selector.unique_key);
}

absl::StatusOr<std::vector<std::string>> SelectTasks(CommandContext& context, const TaskSelector& selector) {
  RETURN_IF_ERROR(CheckSelector(selector));
  for (size_t i = 0; !selector.type.empty() && i < selector.ids.size(); ++i) {
    v1::GetTaskRequest request;
    request.set_task_id(selector.ids[i]);
    request.set_type(selector.type);
    RETURN_IF_ERROR(Call(context, &TaskStub::GetTask, request).status());
  }
  if (!selector.ids.empty()) return selector.ids;
  const auto call = [&](auto method, const auto& request) { return Call(context, method, request); };
  ASSIGN_OR_RETURN(const std::string id, key_lookup::Find(selector.key(), call));
  return std::vector<std::string>{id};
}

absl::StatusOr<std::string> SelectTask(CommandContext& context, const TaskSelector& selector) {
  ASSIGN_OR_RETURN(const std::vector<std::string> ids, SelectTasks(context, selector));
  return ids.front();
}

absl::StatusOr<int> ForEachTask(CommandContext& context, const TaskSelector& selector,
                                const std::function<absl::Status(const std::string&)>& visit) {
  ASSIGN_OR_RETURN(const std::vector<std::string> ids, SelectTasks(context, selector));
  return context.ForEach(ids, [&](const std::string& id) {
    absl::Status status = visit(id);
    if (FieldOf(status) != "task_id") return status;
    return absl::InvalidArgumentError(std::string(status.message()) +
                                      "; for your own ID, use --queue and --unique-key");
  });
}

absl::StatusOr<int> CancelByKey(
    CommandContext& context, const TaskSelector& selector, v1::CancelTaskRequest request,
    const std::function<std::string(const v1::CancelTaskRequest&, const v1::CancelTaskResponse&)>& say) {
  RETURN_IF_ERROR(CheckSelector(selector));
  request.set_queue(selector.queue);
  request.set_unique_key(selector.unique_key);
  request.set_type(selector.type);
  if (selector.group) request.set_group(*selector.group);
  request.set_request_id(RandomHexId());
  ASSIGN_OR_RETURN(const v1::CancelTaskResponse response, Call(context, &TaskStub::CancelTask, request));
  request.set_task_id(response.task_id());
  RETURN_IF_ERROR(PrintMessage(context, response, response.task_id(), [&] { return say(request, response) + "\n"; }));
  return 0;
}

}  // namespace penstock::cli

#include <chrono>
#include <future>

#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/deletion.h"
#include "client/lookup/keys.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

// The broker responds when it has visited all children, of which a workflow can have millions.
constexpr absl::Duration kDeletionTimeout = absl::Minutes(10);

struct TaskDeleteArguments {
  TaskSelector tasks;
  bool dry_run = false;
};

absl::StatusOr<v1::DeleteTaskResponse> SendDeletion(Connection& broker, v1::DeleteTaskRequest request, bool dry_run,
                                                    absl::Duration timeout) {
  if (!dry_run) {
    request.set_request_id(RandomHexId());
    return broker.Call(&TaskStub::DeleteTask, request, timeout);
  }
  v1::PreviewDeleteTaskRequest preview;
  preview.set_task_id(request.task_id());
  preview.set_queue(request.queue());
  preview.set_unique_key(request.unique_key());
  preview.set_type(request.type());
  if (request.has_group()) preview.set_group(request.group());
  ASSIGN_OR_RETURN(const auto response, broker.Call(&TaskStub::PreviewDeleteTask, preview, timeout));
  return response.preview();
}

absl::StatusOr<v1::DeleteTaskResponse> AwaitDeletion(CommandContext& context, const v1::DeleteTaskRequest& request,
                                                     bool dry_run) {
  ASSIGN_OR_RETURN(Connection * broker, context.Broker());
  const absl::Duration timeout = context.globals.timeout.value_or(kDeletionTimeout);
  auto response = std::async(std::launch::async, [&] { return SendDeletion(*broker, request, dry_run, timeout); });
  ProgressLine line(context.console);
  for (int seconds = 1; response.wait_for(std::chrono::seconds(1)) != std::future_status::ready; ++seconds) {
    line.Draw(fmt::format("{} tasks and their children: {}", dry_run ? "counting" : "deleting",
                          penstock::FormatDuration(absl::Seconds(seconds))));
  }
  return response.get();
}

absl::Status PrintDeletion(CommandContext& context, const v1::DeleteTaskResponse& response, bool dry_run,
                           const std::string& name, const std::string& subject) {
  for (const std::string& warning : response.warnings()) context.Note("warning: " + Printable(warning));
  return PrintMessage(context, response, name, [&] {
    return fmt::format("{} {}{}\n", subject, dry_run ? "would be deleted" : "deleted",
                       RelatedSuffix(response.related(), dry_run));
  });
}

bool LeavesTasks(const v1::DeleteTaskResponse& response) {
  return response.related().kept() + response.related().pending() > 0;
}

absl::StatusOr<int> DeleteTasksByKey(CommandContext& context, const TaskDeleteArguments& arguments) {
  v1::DeleteTaskRequest request;
  RETURN_IF_ERROR(key_lookup::SetKey(arguments.tasks.key(), &request));
  ASSIGN_OR_RETURN(const auto response, AwaitDeletion(context, request, arguments.dry_run));
  const std::string key = Printable(request.unique_key());
  RETURN_IF_ERROR(PrintDeletion(context, response, arguments.dry_run, key,
                                CountOf(response.deleted(), "task") + " with unique key " + key));
  return LeavesTasks(response) && !arguments.dry_run ? kExitPartial : kExitOk;
}

absl::StatusOr<int> DeleteTasks(CommandContext& context, const TaskDeleteArguments& arguments) {
  RETURN_IF_ERROR(CheckSelector(arguments.tasks));
  if (arguments.tasks.ids.empty()) return DeleteTasksByKey(context, arguments);
  bool partial = false;
  const auto delete_one = [&](const std::string& id) -> absl::Status {
    v1::DeleteTaskRequest request;
    request.set_task_id(id);
    request.set_type(arguments.tasks.type);
    ASSIGN_OR_RETURN(v1::DeleteTaskResponse response, AwaitDeletion(context, request, arguments.dry_run));
    response.set_deleted(1);  // a retry reports 0
    partial |= LeavesTasks(response) && !arguments.dry_run;
    return PrintDeletion(context, response, arguments.dry_run, id, "task " + id);
  };
  ASSIGN_OR_RETURN(const int code, context.ForEach(arguments.tasks.ids, delete_one));
  return code == kExitOk && partial ? int{kExitPartial} : code;
}

}  // namespace

void AddTaskDeleteCommand(const CommandGroup& group) {
  auto [command, arguments] =
      group.Add("delete", "Permanently delete tasks that are not running, with their results and children",
                "penstock task delete 0000000004000\n"
                "penstock task delete --queue orders --unique-key order-2001 --dry-run",
                DeleteTasks);
  AddTaskSelector(command, &arguments.tasks);
  command.get_option("--unique-key")->description("Instead of IDs, delete all retained tasks with this key");
  command.add_flag("--dry-run", arguments.dry_run, "Count the tasks without deleting them");
}

}  // namespace penstock::cli

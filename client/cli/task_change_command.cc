// task update.

#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/json_payload.h"
#include "client/cli/permissions.h"
#include "client/cli/task_fields.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

struct TaskUpdate : TaskArguments {
  TaskSelector tasks;
  std::optional<std::string> queue;  // where to look up a unique key; with IDs, the same as --to
  v1::UpdateTaskRequest request;     // its revision
};

// What the request says of every task.
absl::StatusOr<v1::UpdateTaskRequest> MakeUpdate(CommandContext& context, const TaskUpdate& arguments) {
  if (arguments.Has("payload") && !arguments.file.empty()) {
    return absl::InvalidArgumentError("use either --payload or --file, not both");
  }
  RETURN_IF_ERROR(CheckStart(arguments));
  if (arguments.spec.has_start_within() && arguments.spec.has_expire_time()) {
    return absl::InvalidArgumentError("use either --start-within or --expire-at, not both");
  }
  v1::UpdateTaskRequest request = arguments.request;
  v1::TaskSpec& spec = *request.mutable_spec();
  ASSIGN_OR_RETURN(google::protobuf::FieldMask given, UpdateMaskOf(arguments));
  // Checked as a new task's: what is not changed has a value that is right.
  NewTask task = ToNewTask(arguments.spec);
  task.type = "type";
  if (!arguments.Has("queue")) task.queue = "queue";
  if (!arguments.file.empty()) given.add_paths("payload");
  RETURN_IF_ERROR(ReadPayload(context, arguments.file, &task.payload));
  RETURN_IF_ERROR(FillTaskSpec(std::move(task), &spec));
  spec.clear_type();
  if (!arguments.Has("queue")) spec.clear_queue();
  if (given.paths().empty())
    return absl::InvalidArgumentError("nothing to update; specify a field, for example --priority 9");
  *request.mutable_update_mask() = given;
  return request;
}

// Validates the payload that the task will have against the content type that it will have.
absl::Status CheckUpdatedPayload(CommandContext& context, const TaskUpdate& arguments, v1::UpdateTaskRequest* request) {
  v1::TaskSpec& spec = *request->mutable_spec();
  if (arguments.HasPayload()) {
    if (arguments.Has("content_type")) return PrepareJsonPayload(spec.content_type(), spec.mutable_payload());
    ASSIGN_OR_RETURN(const v1::GetTaskResponse current, Call(context, &TaskStub::GetTask, request->task_id()));
    return PrepareJsonPayload(current.task().spec().content_type(), spec.mutable_payload());
  }
  if (!api_json::IsJsonMediaType(spec.content_type())) return absl::OkStatus();
  ASSIGN_OR_RETURN(const v1::Task task, GetTaskWithPermittedPayload(context, request->task_id()));
  if (task.withheld()) context.Note("the stored payload was not validated: that requires the read-payloads permission");
  if (task.spec().payload().empty()) return absl::OkStatus();
  return Annotate(api_json::CheckSyntax(task.spec().payload()), "the stored payload does not match --content-type");
}

absl::StatusOr<int> UpdateTasks(CommandContext& context, const TaskUpdate& given) {
  TaskUpdate arguments = given;
  arguments.tasks.queue = given.queue.value_or("");
  if (given.queue && given.tasks.unique_key.empty()) {
    if (given.Has("queue")) return absl::InvalidArgumentError("with task IDs, use either --queue or --to, not both");
    arguments.spec.set_queue(*given.queue);
    arguments.given.add_paths("queue");
  }
  ASSIGN_OR_RETURN(const v1::UpdateTaskRequest model, MakeUpdate(context, arguments));
  return ForEachTask(context, arguments.tasks, [&](const std::string& id) -> absl::Status {
    v1::UpdateTaskRequest request = model;
    request.set_task_id(id);
    RETURN_IF_ERROR(CheckUpdatedPayload(context, arguments, &request));
    ASSIGN_OR_RETURN(const v1::UpdateTaskResponse response, Call(context, &TaskStub::UpdateTask, request));
    return PrintMessage(context, response, id, [&] {
      const absl::Time due = FromProto(response.run_time());
      return fmt::format("task {} updated (revision {}), {}\n", id, response.revision(),
                         due <= context.Now() ? "available" : "runs " + RelativeAndExact(due, context.Now()));
    });
  });
}

}  // namespace

void AddTaskUpdateCommand(const CommandGroup& group) {
  auto [update, updated] = group.Add("update", "Update waiting tasks; fields that you omit are unchanged",
                                     "penstock task update 0000000004000 --priority 9\n"
                                     "penstock task update 0000000004000 --to slow --delay 10m\n"
                                     "penstock task update --queue orders --unique-key order-2001 --priority 9\n"
                                     "penstock task update 0000000004000 --file corrected.json --revision 0\n"
                                     "penstock task update 0000000004000 --max-attempts 50 --clear worker-labels",
                                     UpdateTasks);
  google::protobuf::FieldMask* const given = &updated.given;
  AddNames(update, "TASK", &updated.tasks.ids, "One or more task IDs")->required(false);
  AddText(update, "-q,--queue", &updated.queue, "QUEUE",
          "Look up --unique-key in this queue; with task IDs, the same as --to");
  AddUniqueKeyOption(update, &updated.tasks.unique_key);
  AddKeyScopeOptions(update, &updated.tasks, "--in-group");
  AddField(update, &updated.spec, "--to QUEUE", "queue", "Move the task to this queue", 0, 0, given);
  AddPayloadFields(update, FieldsOf::kTask, &updated);
  AddTimeFields(update, FieldsOf::kTask, &updated, nullptr);
  AddTaskFields(update, FieldsOf::kTask, &updated);
  AddClearOption(update, &updated);
  AddField(update, &updated.request, "--retry", "retry", "Update a dead task and run it again");
  AddField(update, &updated.request, "--revision NUMBER", "revision",
           "Update only if the task is still at this revision");
}

}  // namespace penstock::cli

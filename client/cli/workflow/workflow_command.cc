#include <map>

#include "absl/strings/numbers.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/files/attach.h"
#include "client/cli/json_payload.h"
#include "client/cli/output.h"
#include "client/cli/task_view.h"
#include "client/cli/task_wait.h"
#include "client/cli/workflow/definition.h"
#include "client/cli/workflow/releases.h"
#include "client/cli/workflow/value_text.h"
#include "client/cli/workflow/view.h"
#include "client/proto_time.h"
#include "common/status.h"
#include "common/task_id.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace workflow {
namespace {

struct RunArguments : TaskArguments {
  std::string definition_file;
  std::string request_id;
  std::vector<std::string> attachments;
  bool wait = false;
  bool dry_run = false;
};

absl::Status Validate(CommandContext& context, const Definition& definition) {
  v1::ValidateWorkflowRequest request;
  *request.mutable_task() = definition.task;
  RETURN_IF_ERROR(definition.sources.Locate(Call(context, &WorkflowStub::ValidateWorkflow, request).status()));
  const v1::Workflow& graph = definition.task.workflow();
  // The JSON output is a valid body for Enqueue.
  return PrintMessage(context, request, graph.name(), [&] {
    return fmt::format("workflow {} is valid: {}\n", graph.name(),
                       CountOf(static_cast<uint64_t>(graph.steps_size()), "step"));
  });
}

absl::StatusOr<int> Run(CommandContext& context, const RunArguments& arguments) {
  const bool stdin_taken = arguments.definition_file == "-" || arguments.file == "-";
  ASSIGN_OR_RETURN(Attachments files,
                   ParseAttachments(context, arguments.attachments, arguments.spec.payload(), stdin_taken));
  ASSIGN_OR_RETURN(Definition definition, LoadDefinition(context, arguments.definition_file, arguments));
  if (arguments.dry_run) {
    RETURN_IF_ERROR(Validate(context, definition));
    return kExitOk;
  }
  v1::EnqueueRequest request;
  request.set_request_id(arguments.request_id);
  request.mutable_task()->Swap(&definition.task);
  RETURN_IF_ERROR(PropagateTrace(TraceOfEnvironment(), request.mutable_task()->mutable_headers()));
  const absl::StatusOr<v1::EnqueueResponse> response = EnqueueWithFiles(context, &request, std::move(files));
  if (!response.ok()) return definition.sources.Locate(response.status());
  return ReportEnqueued(context, request.task(), response->result(), arguments.wait);
}

void AddRun(const CommandGroup& group) {
  auto [command, arguments] =
      group.Add("run", "Start the workflow in a YAML file and print its ID; options override the file's top-level keys",
                "penstock workflow run import.yaml '{\"day\": \"2027-01-31\"}' --wait\n"
                "penstock workflow run import.yaml --dry-run",
                Run);
  AddText(command, "FILE", &arguments.definition_file, "FILE",
          "Workflow definition (docs/guides/workflows.md); use - for standard input")
      ->required();
  AddField(command, &arguments.spec, "INPUT", "payload", "Input that steps refer to as $input", 0, 0, &arguments.given);
  AddText(command, "--file", &arguments.file, "FILE", "Read the input from this file; use - for standard input");
  AddAttachOption(command, &arguments.attachments);
  AddField(command, &arguments.spec, "-q,--queue QUEUE", "queue",
           "Use this queue for the workflow and for steps that name none");
  command.add_flag("--wait", arguments.wait, "Wait for the workflow to finish, up to --timeout, and print its result");
  command.add_flag("--dry-run", arguments.dry_run, "Validate the workflow and your permissions without starting it")
      ->excludes("--wait");
  AddText(command, "--request-id", &arguments.request_id, "ID",
          "Set an idempotency key: retrying with the same ID within 10 minutes returns the same workflow");
  AddTimeFields(command, FieldsOf::kNewTask, &arguments, nullptr);
  AddGraphFields(command, &arguments);
  AddCacheFields(command, &arguments);
  command.get_option("--content-type")->description("Set the input's media type [detected: JSON, text or binary]");
}

struct GetArguments {
  TaskSelector task;
  v1::ListStepChildrenRequest request;
  PageOptions page;
  std::string result_step;
  std::string file;
};

absl::Status ListChildren(CommandContext& context, const std::string& id, const GetArguments& arguments) {
  constexpr int kPageMax = 1'000;
  v1::ListStepChildrenRequest request = arguments.request;
  request.set_task_id(id);
  request.set_include_values(context.globals.format != Format::kName);
  uint32_t offset = 0;
  if (!arguments.page.page_token.empty() && !absl::SimpleAtoi(arguments.page.page_token, &offset)) {
    return absl::InvalidArgumentError("--page-token: expected the index of a child");
  }
  ListPrinter list(context, "children");
  int left = arguments.page.limit == 0 ? kAnyNumber : arguments.page.limit;
  do {
    request.set_offset(offset);
    request.set_page_size(std::min(left, kPageMax));
    ASSIGN_OR_RETURN(const auto page, Call(context, &WorkflowStub::ListStepChildren, request));
    for (const v1::StepChild& child : page.children()) {
      if (context.globals.format == Format::kName) {
        PrintEvent(context, child, child.task_id(), nullptr);
      } else {
        list.Add(child, ChildRow(child));
      }
    }
    left -= page.children_size();
    offset = page.next_offset();
  } while (offset != 0 && left > 0);
  list.Finish(offset == 0 ? "" : std::to_string(offset));
  return absl::OkStatus();
}

absl::Status Get(CommandContext& context, const GetArguments& arguments) {
  ASSIGN_OR_RETURN(const std::string id, SelectTask(context, arguments.task));
  if (!arguments.request.step().empty()) return ListChildren(context, id, arguments);
  if (!arguments.result_step.empty()) return PrintStepResult(context, id, arguments.result_step, arguments.file);
  Snapshot snapshot;
  // The task is read first, so that a finished workflow never shows running steps.
  ASSIGN_OR_RETURN(v1::GetTaskResponse current, Call(context, &TaskStub::GetTask, id));
  snapshot.task.Swap(current.mutable_task());
  v1::GetWorkflowRequest with_values;
  with_values.set_task_id(id);
  with_values.set_include_values(true);
  ASSIGN_OR_RETURN(snapshot.workflow, Call(context, &WorkflowStub::GetWorkflow, with_values));
  if (!snapshot.task.has_end_time() || snapshot.task.state() == v1::TASK_STATE_DEAD) {
    ASSIGN_OR_RETURN(snapshot.explanation, Call(context, &TaskStub::ExplainTask, id));
  }
  return PrintObject(context, SnapshotJson(snapshot), id, [&] { return RenderSnapshot(context, snapshot); });
}

void AddGet(const CommandGroup& group) {
  auto [command, arguments] = group.Add(
      "get", "Show a workflow's steps, their results and what it is waiting for, or list the children of a step",
      "penstock workflow get 0000000004000\n"
      "penstock workflow get 0000000004000 --step load --state failed",
      Get);
  v1::ListStepChildrenRequest* const request = &arguments.request;
  AddSingleTaskSelector(command, &arguments.task, "WORKFLOW");
  AddField(command, request, "--step STEP", "step", "List the children of this step in input order");
  const auto set_state = [request](int word) {
    request->set_state(static_cast<v1::StepState>(v1::STEP_STATE_RUNNING + word));
  };
  AddWord(command, "--state", "running|completed|failed", set_state, "Filter the children by state");
  AddPageOptions(command, &arguments.page);
  for (const char* option : {"--state", "--limit", "--page-token"}) command.get_option(option)->needs("--step");
  AddText(command, "--result", &arguments.result_step, "STEP", "Print only the result of this step, in full")
      ->excludes("--step");
  AddText(command, "--out", &arguments.file, "FILE", "Write that result to this file")->needs("--result");
}

struct SignalArguments {
  v1::SignalTaskRequest request;
  std::vector<std::string> words;  // WORKFLOW NAME [VALUE]; --unique-key replaces the first
  std::string unique_key;
  TaskSelector scope;  // only its type and group
  std::string file;
};

absl::StatusOr<v1::SignalTaskRequest> MakeSignal(const SignalArguments& arguments) {
  std::vector<std::string> words = arguments.words;
  if (!arguments.unique_key.empty()) words.insert(words.begin(), arguments.unique_key);
  if (words.size() < 2) return absl::InvalidArgumentError(words.empty() ? "WORKFLOW is required" : "NAME is required");
  // Otherwise an ID would be sent as the name of the signal.
  if (words.size() > 3 || (!arguments.unique_key.empty() && words[1].starts_with('0') && TaskId::Parse(words[1]))) {
    return absl::InvalidArgumentError("use either an ID or --unique-key, not both");
  }
  v1::SignalTaskRequest request = arguments.request;
  const bool by_key = !request.queue().empty() || !arguments.unique_key.empty();
  *(by_key ? request.mutable_unique_key() : request.mutable_task_id()) = words[0];
  request.set_type(arguments.scope.type);
  if (arguments.scope.group) request.set_group(*arguments.scope.group);
  request.set_name(words[1]);
  if (words.size() == 2) return request;
  if (!arguments.file.empty()) return absl::InvalidArgumentError("VALUE excludes --file");
  request.mutable_value()->set_data(words[2]);
  return request;
}

absl::Status Signal(CommandContext& context, const SignalArguments& arguments) {
  ASSIGN_OR_RETURN(v1::SignalTaskRequest request, MakeSignal(arguments));
  v1::StepValue& value = *request.mutable_value();
  RETURN_IF_ERROR(ReadPayload(context, arguments.file, value.mutable_data()));
  RETURN_IF_ERROR(PrepareValue("value", value.mutable_data(), value.mutable_content_type()));
  ASSIGN_OR_RETURN(const v1::SignalTaskResponse response, Call(context, &WorkflowStub::SignalTask, request));
  return PrintMessage(context, response, response.task_id(), [&] {
    return fmt::format("signal {} sent to workflow {}\n", Printable(request.name()), response.task_id());
  });
}

void AddSignal(const CommandGroup& group) {
  auto [command, arguments] = group.Add("signal", "Send a signal, which is buffered until a step waits for it",
                                        "penstock workflow signal 0000000004000 approved '{\"by\": \"ann\"}'\n"
                                        "penstock workflow signal --queue orders --unique-key order-42 approved",
                                        Signal);
  v1::SignalTaskRequest* const request = &arguments.request;
  const auto add = [words = &arguments.words](const std::string& word) { words->push_back(word); };
  AddText(command, "WORKFLOW", add, "WORKFLOW",
          "Workflow ID or, with --queue, its unique key; omit it with --unique-key");
  AddText(command, "NAME", add, "NAME", "Signal name (required)");
  AddText(command, "VALUE", add, "VALUE", "Result of the waiting step [empty]");
  AddText(command, "--file", &arguments.file, "FILE", "Read the value from this file; use - for standard input");
  AddField(command, request, "--content-type MIME", "value.content_type",
           "Set the value's media type [detected: JSON, text or binary]");
  AddField(command, request, "--step STEP", "step", "Send the signal only if this step would receive it");
  AddField(command, request, "-q,--queue QUEUE", "queue", "Look up the unique key in this queue");
  AddUniqueKeyOption(command, &arguments.unique_key)->description("Signal the workflow that holds this key");
  AddKeyScopeOptions(command, &arguments.scope);
  AddField(command, request, "--request-id ID", "request_id",
           "Set an idempotency key: retrying with the same ID within 10 minutes sends no second signal");
}

void AddCancel(const CommandGroup& group) {
  const auto say = [](const v1::CancelTaskRequest& request, const v1::CancelTaskResponse& response) {
    if (response.state() == v1::TASK_STATE_CANCELLED) return fmt::format("workflow {} cancelled", request.task_id());
    return fmt::format("workflow {} will be cancelled once its running steps have ended", request.task_id());
  };
  auto [command, cancellation] = group.AddForEachTask(
      "cancel", "Cancel workflows and their children; cleanup steps still run",
      "penstock workflow cancel 0000000004000 --reason \"wrong day\"", "WORKFLOW", &TaskStub::CancelTask, say);
  AddField(command, &cancellation, "--reason TEXT", "reason", "Record this reason on the workflow");
  AddField(command, &cancellation, "--force", "force",
           "Also cancel workflows that other callers share through the cache");
}

struct RetryArguments {
  TaskSelector tasks;
  std::string from_step;
  bool wait = false;
};

// Only the broker knows which failures a retry resets, so this compares the steps before and after it.
absl::Status NoteKeptFailures(CommandContext& context, const std::string& id, const v1::GetWorkflowResponse& before) {
  std::map<std::string, absl::Time> failures;
  for (const v1::Step& step : before.steps()) {
    if (step.state() == v1::STEP_STATE_FAILED) failures[step.name()] = FromProto(step.end_time());
  }
  if (before.graph() || failures.empty()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const v1::GetWorkflowResponse after, Call(context, &WorkflowStub::GetWorkflow, id));
  for (const v1::Step& step : after.steps()) {
    const auto failure = failures.find(step.name());
    if (step.state() != v1::STEP_STATE_FAILED || failure == failures.end() ||
        failure->second != FromProto(step.end_time()))
      continue;
    context.Note(Printable(fmt::format(
        "workflow {0} keeps the final failure of step {1} ({2}), because its handler has acted on it; if the workflow "
        "fails again, retry with --from and the first step that the handler has undone",
        id, step.name(), ErrorLine(step.error()))));
  }
  return absl::OkStatus();
}

absl::StatusOr<int> Retry(CommandContext& context, const RetryArguments& arguments) {
  ASSIGN_OR_RETURN(const std::vector<std::string> ids, SelectTasks(context, arguments.tasks));
  if (arguments.wait && ids.size() > 1)
    return absl::InvalidArgumentError("--wait applies to a single workflow; use penstock task wait for several");
  const auto retry = [&](const std::string& id) -> absl::Status {
    v1::RetryWorkflowRequest request;
    request.set_task_id(id);
    request.set_from_step(arguments.from_step);
    const absl::StatusOr<v1::GetWorkflowResponse> before = Call(context, &WorkflowStub::GetWorkflow, id);
    ASSIGN_OR_RETURN(const auto response, Call(context, &WorkflowStub::RetryWorkflow, request));
    const absl::Status noted = before.ok() ? NoteKeptFailures(context, id, *before) : before.status();
    if (!noted.ok()) {
      context.Note(Printable(
          fmt::format("cannot list the final failures that workflow {} keeps: {}", id, ToStd(noted.message()))));
    }
    if (arguments.wait) return absl::OkStatus();
    return PrintMessage(context, response, id,
                        [&] { return fmt::format("workflow {} resumed{}\n", id, UnservedReleaseText(context, id)); });
  };
  ASSIGN_OR_RETURN(const int code, context.ForEach(ids, retry));
  if (code != kExitOk || !arguments.wait) return code;
  return WaitForResult(context, ids.front(), context.WaitDeadline());
}

void AddRetry(const CommandGroup& group) {
  auto [command, arguments] = group.Add("retry", "Resume dead or stopped workflows, keeping completed steps",
                                        "penstock workflow retry 0000000004000\n"
                                        "penstock workflow retry 0000000004000 --from split --wait",
                                        Retry);
  AddTaskSelector(command, &arguments.tasks, "WORKFLOW");
  AddText(command, "--from", &arguments.from_step, "STEP", "Also run this step and all steps after it again");
  command.add_flag("--wait", arguments.wait, "Wait for the workflow to finish, up to --timeout, and print its result");
}

}  // namespace
}  // namespace workflow

void AddWorkflowCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("workflow", "Run, inspect, signal and retry workflows",
                                           "penstock workflow run import.yaml --wait\n"
                                           "penstock workflow list --state blocked\n"
                                           "penstock workflow get 0000000004000");
  workflow::AddRun(group);
  AddWorkflowListCommand(group);
  workflow::AddGet(group);
  workflow::AddSignal(group);
  workflow::AddCancel(group);
  workflow::AddRetry(group);
  AddWorkflowMoveCommand(group);
}

}  // namespace penstock::cli

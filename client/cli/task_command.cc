// task, but for its commands list, update and delete; and explain.

#include <algorithm>
#include <optional>

#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/permissions.h"
#include "client/cli/task_view.h"
#include "client/cli/task_wait.h"
#include "client/proto_time.h"
#include "common/ansi.h"
#include "common/random.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

// How far behind `task tail` may be.
constexpr absl::Duration kTailEvery = absl::Milliseconds(500);
// How often `task wait` looks whether a task waits for something outside.
constexpr absl::Duration kLookEvery = absl::Seconds(5);

absl::StatusOr<v1::Task> GetTask(CommandContext& context, const std::string& id, bool include_payload) {
  v1::GetTaskRequest request;
  request.set_task_id(id);
  request.set_include_payload(include_payload);
  ASSIGN_OR_RETURN(v1::GetTaskResponse response, Call(context, &TaskStub::GetTask, request));
  return std::move(*response.mutable_task());
}

// With why it waits, where it stands, and when it may start, if it waits and somebody can say.
std::string RenderWithReasons(CommandContext& context, const v1::Task& task, bool payload_requested) {
  const bool waits = task.state() == v1::TASK_STATE_SCHEDULED || task.state() == v1::TASK_STATE_AVAILABLE ||
                     task.state() == v1::TASK_STATE_RETRYABLE || task.state() == v1::TASK_STATE_BLOCKED;
  if (!waits) return RenderTask(context, task, nullptr, payload_requested);
  const auto explain = Call(context, &TaskStub::ExplainTask, task.task_id());
  return RenderTask(context, task, explain.ok() ? &*explain : nullptr, payload_requested);
}

struct GetArguments {
  TaskSelector tasks;
  bool payload = false;
};

absl::StatusOr<int> ShowTasks(CommandContext& context, const GetArguments& arguments) {
  return ForEachTask(context, arguments.tasks, [&](const std::string& id) -> absl::Status {
    ASSIGN_OR_RETURN(const v1::Task task, GetTask(context, id, arguments.payload));
    return PrintStory(context, task, id, [&] { return RenderWithReasons(context, task, arguments.payload); });
  });
}

absl::StatusOr<int> ExplainTasks(CommandContext& context, const TaskSelector& tasks) {
  return ForEachTask(context, tasks, [&](const std::string& id) -> absl::Status {
    ASSIGN_OR_RETURN(const v1::ExplainTaskResponse explain, Call(context, &TaskStub::ExplainTask, id));
    if (explain.state() == v1::TASK_STATE_DEAD && context.globals.format == Format::kTable) {
      ASSIGN_OR_RETURN(const v1::Task task, GetTask(context, id, /*include_payload=*/false));
      if (task.state() == v1::TASK_STATE_DEAD) {
        return PrintStory(context, explain, id, [&] { return RenderDeadExplanation(context, task, explain); });
      }
    }
    return PrintStory(context, explain, id, [&] { return RenderExplanation(context, id, explain); });
  });
}

absl::StatusOr<int> WaitForTasks(CommandContext& context, const TaskSelector& tasks) {
  const absl::Duration deadline = context.WaitDeadline();
  ASSIGN_OR_RETURN(const std::vector<std::string> ids, SelectTasks(context, tasks));
  // A wait that cannot end by itself should say so.
  std::string reason;
  std::string unrelayed;  // a row may be seen once before the relay's next poll
  double percent = -1;
  BlockedNotice notice(context);
  const auto look = [&](const v1::Task& task) {
    notice.Update(task);
    // Nor should somebody who sits and waits have to guess how long.
    const bool advances = task.state() == v1::TASK_STATE_RUNNING || task.state() == v1::TASK_STATE_BLOCKED;
    if (context.console.err_is_terminal && advances && task.has_progress() &&
        std::exchange(percent, task.progress().percent()) != task.progress().percent()) {
      context.Note(fmt::format("task {} is running: {}", task.task_id(), ProgressText(task.progress())));
    }
    const bool may_be_stuck = task.state() == v1::TASK_STATE_AVAILABLE ||
                              (IsUnrelayed(task) && std::exchange(unrelayed, task.task_id()) == task.task_id());
    if (may_be_stuck && !task.waiting_reason().empty() && task.waiting_reason() != reason) {
      reason = task.waiting_reason();
      context.Note(fmt::format("task {} is waiting: {}", task.task_id(), Printable(reason)));
    }
    return absl::OkStatus();
  };
  const bool as_table = context.globals.format == Format::kTable;
  ListPrinter table(context, "tasks");
  std::vector<int> codes;
  BatchWait batch(context, ids, deadline);
  for (size_t i = 0; i < ids.size(); ++i) {
    const std::string& id = ids[i];
    std::optional<v1::Task> finished = batch.Take(i);
    const absl::StatusOr<v1::Task> task = finished ? absl::StatusOr<v1::Task>(*std::move(finished))
                                                   : WaitUntilFinished(context, id, deadline, kLookEvery, look);
    if (!task.ok()) context.Error(ids.size() == 1 ? task.status() : Annotate(task.status(), id));
    codes.push_back(task.ok() ? ReportOutcome(context, *task) : ExitCodeOf(task.status()));
    if (!task.ok()) continue;
    if (as_table) {
      table.Add(*task, TaskRow(*task, context.Now()));
    } else {
      // As `task get` prints them, each when it is finished.
      RETURN_IF_ERROR(PrintMessage(context, *task, task->task_id(), nullptr));
    }
  }
  const bool any = std::any_of(codes.begin(), codes.end(), [](int code) { return code <= kExitFailed; });
  if (any && as_table) table.Finish();
  return CombineExitCodes(codes);
}

// Of what a task consists of: to print it alone.
struct PartArguments {
  TaskSelector task;
  std::string file;
  bool wait = false;
};

// With the whole task where programs read it.
absl::Status PrintPart(CommandContext& context, const PartArguments& arguments, const v1::Task& task,
                       std::string_view bytes, std::string_view what, std::string_view content_type) {
  if (arguments.file.empty() && context.globals.format != Format::kTable) {
    return PrintMessage(context, task, task.task_id(), nullptr);
  }
  return PrintBytes(context, bytes, what, content_type, arguments.file);
}

// Unlike GetTask, WaitTask also returns the result to the task's producer, and reports a dead letter as dead.
absl::StatusOr<v1::Task> GetWithResult(CommandContext& context, const std::string& id) {
  absl::StatusOr<v1::Task> task = GetTask(context, id, false);
  const bool is_outcome = task.ok() && !task->withheld() && task->dead_letter_source().empty();
  if (task.ok() ? is_outcome : !absl::IsPermissionDenied(task.status())) return task;
  v1::WaitTaskRequest request;
  request.set_task_id(id);
  SetProto(absl::Milliseconds(1), request.mutable_timeout());
  absl::StatusOr<v1::WaitTaskResponse> own = Call(context, &TaskStub::WaitTask, request);
  if (own.ok()) return std::move(*own->mutable_task());
  return task.ok() && absl::IsPermissionDenied(own.status()) ? task : own.status();
}

absl::StatusOr<int> PrintResult(CommandContext& context, const PartArguments& arguments) {
  ASSIGN_OR_RETURN(const std::string id, SelectTask(context, arguments.task));
  ASSIGN_OR_RETURN(const v1::Task task, arguments.wait ? WaitUntilFinished(context, id, context.WaitDeadline(),
                                                                           kLookEvery, CheckResultReadable)
                                                       : GetWithResult(context, id));
  switch (task.state()) {
    case v1::TASK_STATE_COMPLETED:
      RETURN_IF_ERROR(CheckResultReadable(task));
      RETURN_IF_ERROR(PrintPart(context, arguments, task, task.result(), "result", task.result_content_type()));
      return kExitOk;
    case v1::TASK_STATE_DEAD:
    case v1::TASK_STATE_CANCELLED:
      return ReportOutcome(context, task);
    default:
      return absl::FailedPreconditionError(
          fmt::format("task {} is {} and has no result yet; use --wait to wait for it", id, StateWord(task.state())));
  }
}

// A task with what it has only until it is completed or cancelled.
absl::StatusOr<v1::Task> GetWithPayload(CommandContext& context, const std::string& id, std::string_view what,
                                        bool is_input) {
  ASSIGN_OR_RETURN(v1::Task task, GetTask(context, id, true));
  if (task.state() != v1::TASK_STATE_COMPLETED && task.state() != v1::TASK_STATE_CANCELLED) return task;
  if (is_input && task.input_kept()) return task;
  return absl::FailedPreconditionError(
      fmt::format("task {} is {}: {} is no longer retained", id, StateWord(task.state()), what));
}

absl::StatusOr<int> RerunTasks(CommandContext& context, const TaskSelector& tasks) {
  return ForEachTask(context, tasks, [&](const std::string& id) -> absl::Status {
    v1::RerunTaskRequest request;
    request.set_task_id(id);
    request.set_request_id(RandomHexId());
    ASSIGN_OR_RETURN(const v1::RerunTaskResponse response, Call(context, &TaskStub::RerunTask, request));
    return PrintMessage(context, response, response.task_id(), [&] { return response.task_id() + "\n"; });
  });
}

absl::Status PrintPayload(CommandContext& context, const PartArguments& arguments) {
  ASSIGN_OR_RETURN(const std::string id, SelectTask(context, arguments.task));
  ASSIGN_OR_RETURN(const v1::Task task, GetWithPayload(context, id, "its payload", /*is_input=*/true));
  return PrintPart(context, arguments, task, task.spec().payload(), "payload", task.spec().content_type());
}

absl::Status PrintCheckpoint(CommandContext& context, const PartArguments& arguments) {
  ASSIGN_OR_RETURN(const std::string id, SelectTask(context, arguments.task));
  ASSIGN_OR_RETURN(const v1::Task task, GetWithPayload(context, id, "its checkpoint", /*is_input=*/false));
  if (task.checkpoint().empty()) {
    return absl::NotFoundError(fmt::format("task {} has no checkpoint", id));
  }
  return PrintPart(context, arguments, task, task.checkpoint(), "checkpoint", "");
}

// Prints what a task's handlers log, on standard output, and what becomes of the task, on standard error.
class Tail {
 public:
  Tail(CommandContext& context, const std::string& id) : context_(context) { request_.set_task_id(id); }

  absl::StatusOr<int> Follow() {
    ASSIGN_OR_RETURN(const v1::Task task,
                     WaitUntilFinished(context_, request_.task_id(), context_.WaitDeadline(), kTailEvery,
                                       [this](const v1::Task& now) { return Look(now); }));
    return ReportOutcome(context_, task);
  }

 private:
  absl::Status Look(const v1::Task& task) {
    absl::Status lines = IsUnrelayed(task) ? absl::OkStatus() : PrintLines();
    // The broker is on its way out: the next wait tells, and the lines come later.
    if (!lines.ok() && ExitCodeOf(lines) != kExitUnavailable) return lines;
    std::string state = StateWord(task.state());
    if (task.state() == v1::TASK_STATE_RUNNING)
      state += fmt::format(", attempt {} on {}", task.attempt(), Printable(task.worker()));
    if (!task.waiting_reason().empty()) state += ": " + Printable(task.waiting_reason());
    if (task.has_progress()) state += ", " + ProgressText(task.progress());
    if (state != std::exchange(state_, state)) context_.Note(fmt::format("-- task {} {}", request_.task_id(), state));
    return absl::OkStatus();
  }

  absl::Status PrintLines() {
    ASSIGN_OR_RETURN(const auto response, Call(context_, &TaskStub::ListTaskLogLines, request_));
    for (const v1::LogLine& line : response.lines()) {
      PrintEvent(context_, line, "", [&] {
        const std::string text = StripAnsi(line.text());
        return fmt::format("{}  {}\n", absl::FormatTime("%H:%M:%E3S", FromProto(line.time()), absl::LocalTimeZone()),
                           context_.console.out_is_terminal ? Printable(text, true) : text);
      });
    }
    context_.console.out.flush();
    request_.set_after_position(std::max(request_.after_position(), response.last_position()));
    if (response.truncated() && !std::exchange(truncated_, true)) {
      context_.Note("-- some lines were dropped: the task's log exceeded limits.log_bytes_per_task");
    }
    return absl::OkStatus();
  }

  CommandContext& context_;
  v1::ListTaskLogLinesRequest request_;  // for what follows
  bool truncated_ = false;
  std::string state_;
};

absl::StatusOr<int> TailTask(CommandContext& context, const TaskSelector& task) {
  ASSIGN_OR_RETURN(const std::string id, SelectTask(context, task));
  return Tail(context, id).Follow();
}

void AddPartArguments(CLI::App& command, PartArguments* out) {
  AddSingleTaskSelector(command, &out->task);
  AddText(command, "--out", &out->file, "FILE", "Write to this file instead of standard output");
}

}  // namespace

void AddTaskCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("task", "Inspect and manage tasks, and read their results and logs",
                                           "penstock task get 0000000004000\n"
                                           "penstock task list --queue mail --state running\n"
                                           "penstock task tail 0000000004000");

  auto [get, got] = group.Add("get", "Show a task's state, timestamps, attempts and errors",
                              "penstock task get 0000000004000\n"
                              "penstock task get --queue orders --unique-key order-2001\n"
                              "penstock task get 0000000004000 -o json | jq .attempts",
                              ShowTasks);
  AddTaskSelector(get, &got.tasks);
  get.add_flag("--payload", got.payload, "Include the payload and checkpoint if they are still retained");

  AddTaskListCommand(group);

  auto [cancel, cancelled] = group.AddForEachTask(
      "cancel", "Cancel waiting tasks and ask running tasks to stop",
      "penstock task cancel 0000000004000 --reason \"wrong address\"", "TASK", &TaskStub::CancelTask,
      [](const v1::CancelTaskRequest& request, const v1::CancelTaskResponse& response) {
        return response.state() == v1::TASK_STATE_CANCELLED
                   ? fmt::format("task {} cancelled", request.task_id())
                   : fmt::format("task {} is {}; cancellation requested", request.task_id(),
                                 StateWord(response.state()));
      });
  AddField(cancel, &cancelled, "--reason TEXT", "reason", "Record this reason on the task");
  AddField(cancel, &cancelled, "--force", "force", "Also cancel tasks that other callers share through the cache");

  auto [retry, retried] = group.AddForEachTask(
      "retry", "Run scheduled or retryable tasks now, or redrive dead tasks", "penstock task retry 0000000004000",
      "TASK", &TaskStub::RetryTask,
      [](const auto& request, const auto&) { return fmt::format("task {} is available", request.task_id()); });
  AddField(retry, &retried, "--force", "force", "Also end the lease of a crashed SQS consumer or pull worker");

  auto [rerun, finished] = group.Add(
      "rerun", "Enqueue new tasks with the input of finished tasks and print their IDs (see queue update --keep-input)",
      "penstock task rerun 0000000004000", RerunTasks);
  AddTaskSelector(rerun, &finished);

  AddTaskUpdateCommand(group);
  AddTaskDeleteCommand(group);

  auto [wait, awaited] =
      group.Add("wait", "Wait for tasks to finish; exit with 0 if completed, 1 if dead or cancelled, or 5 on timeout",
                "penstock task wait 0000000004000 --timeout 5m", WaitForTasks);
  AddTaskSelector(wait, &awaited);

  auto [result, resulted] = group.Add(
      "result", "Print the result of a completed task",
      "penstock task result 0000000004000 --out report.html\npenstock task result 0000000004000 --wait", PrintResult);
  AddPartArguments(result, &resulted);
  result.add_flag("--wait", resulted.wait, "Wait for the task to finish, up to --timeout");

  AddTaskDownloadCommand(group);
  AddTaskLinkCommand(group);

  auto [tail, tailed] = group.Add("tail", "Follow a task's log and state until it finishes",
                                  "penstock task tail 0000000004000", TailTask);
  AddSingleTaskSelector(tail, &tailed);

  AddTaskStreamCommand(group);

  auto [payload, payloads] = group.Add("payload", "Print a task's payload",
                                       "penstock task payload 0000000004000 --out payload.json", PrintPayload);
  AddPartArguments(payload, &payloads);

  auto [checkpoint, checkpoints] =
      group.Add("checkpoint", "Print the checkpoint that a task's handler saved for its next attempt",
                "penstock task checkpoint 0000000004000", PrintCheckpoint);
  AddPartArguments(checkpoint, &checkpoints);

  auto [explain, explained] = root.Add(
      "explain", "Explain why a task is not running and estimate when it will start",
      "penstock explain 0000000004000\npenstock explain 0000000004000 -o json | jq .reasons[].text", ExplainTasks);
  AddTaskSelector(explain, &explained);
}

}  // namespace penstock::cli

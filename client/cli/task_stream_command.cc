// penstock task stream.

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/task_wait.h"
#include "common/json/syntax.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "penstock/v1/output_service.grpc.pb.h"

namespace penstock::cli {
namespace {

constexpr absl::Duration kStreamReconnectDelay = absl::Milliseconds(200);

struct StreamArguments {
  TaskSelector task;
  int after = 0;
  bool no_follow = false;
  bool link = false;
  v1::CreateStreamLinkRequest link_request;
};

// Prints the events of a stream in the selected format.
class StreamPrinter {
 public:
  // `resumed`: an earlier command has printed a part of the stream.
  StreamPrinter(CommandContext& context, bool resumed) : context_(context), resumed_(resumed) {}

  void PrintItem(const v1::OutputEntry& item) {
    if (!as_text()) {
      return PrintJson(fmt::format(R"({{"kind":"item","position":{},"step":{},"value":{}}})", item.position(),
                                   api_json::Quote(item.step()), item.json()));
    }
    if (item.step().empty()) {
      last_without_step_ = item.position();
    } else {
      steps_.insert(item.step());
    }
    const std::string_view json = api_json::Trim(item.json());
    if (json.starts_with('"')) return PrintText(api_json::Unquote(json));
    EndLine();
    PrintText(item.json() + '\n');
  }

  void PrintRestart(const v1::OutputEntry& entry) {
    const v1::OutputRestart& restart = entry.restart();
    std::vector<std::string> steps;
    for (const std::string& step : restart.steps()) {
      if (!as_text() || resumed_ || steps_.erase(step) > 0) steps.push_back(api_json::Quote(step));
    }
    if (!as_text()) {
      return PrintJson(fmt::format(R"({{"kind":"restart","position":{},"attempt":{},"keep_through":{},"steps":[{}]}})",
                                   entry.position(), restart.attempt(), restart.keep_through(), fmt::join(steps, ",")));
    }
    if (!steps.empty()) {
      NoteRestart(fmt::format("the earlier output of step {} is obsolete", fmt::join(steps, ", ")));
    }
    if (last_without_step_ > restart.keep_through() || (resumed_ && restart.keep_through() + 1 < entry.position())) {
      NoteRestart(
          fmt::format("attempt {} replaces the output {}{}", restart.attempt(),
                      restart.keep_through() == 0 ? "so far" : fmt::format("after position {}", restart.keep_through()),
                      steps_.empty() ? "" : ", except that of steps"));
      last_without_step_ = restart.keep_through();
    }
  }

  void PrintEnd(const v1::Task& task) {
    if (!as_text()) PrintJson(fmt::format(R"({{"kind":"end","task":{}}})", MessageJson(task)));
  }

  // Says once that the output of children is not included, if the task has any.
  void NoteChildren(const std::string& id) {
    if (children_checked_) return;
    const auto workflow = Call(context_, &WorkflowStub::GetWorkflow, id);
    children_checked_ = absl::IsPermissionDenied(workflow.status());  // a producer may read only the stream
    if (!workflow.ok()) return;  // the stream itself reports an outage or a deleted task
    children_checked_ = std::ranges::any_of(workflow->steps(), [](const v1::Step& step) {
      return step.kind() == v1::STEP_KIND_CALL || step.kind() == v1::STEP_KIND_MAP;
    });
    if (!children_checked_) return;
    context_.Note("-- each child of this workflow has its own stream; find their IDs with penstock workflow get " + id);
  }

  void EndLine() {
    if (std::exchange(in_line_, false)) context_.console.out << std::endl;
  }

 private:
  bool as_text() const { return context_.globals.format == Format::kTable; }

  // Values are not parsed, so that large numbers stay exact. JSON is also valid YAML.
  void PrintJson(const std::string& json) {
    context_.console.out << (context_.globals.format == Format::kYaml ? "--- " : "") << json << '\n';
  }

  void PrintText(const std::string& text) {
    if (!text.empty()) in_line_ = text.back() != '\n';
    context_.console.out << (context_.console.out_is_terminal ? Printable(text, /*lines=*/true) : text);
  }

  void NoteRestart(const std::string& text) {
    EndLine();
    context_.console.out.flush();
    context_.Note("-- restart: " + Printable(text));
  }

  CommandContext& context_;
  const bool resumed_;
  bool in_line_ = false;
  bool children_checked_ = false;
  // What a restart can make obsolete.
  uint64_t last_without_step_ = 0;
  std::set<std::string> steps_;
};

// Returns the finished task, if the stream has ended. Waits for the broker once it has responded.
absl::StatusOr<std::optional<v1::Task>> ReadOutputStream(CommandContext& context, v1::StreamOutputRequest request,
                                                         StreamPrinter& printer) {
  ASSIGN_OR_RETURN(Connection * broker, context.Broker());
  const absl::Duration deadline = context.WaitDeadline();
  std::optional<v1::Task> task;
  for (bool ever_responded = false;;) {
    bool responded = false;
    const auto print = [&](const v1::StreamOutputResponse& response) {
      if (!ever_responded) printer.NoteChildren(request.task_id());
      responded = ever_responded = true;
      for (const v1::OutputEntry& entry : response.entries()) {
        if (entry.has_json()) printer.PrintItem(entry);
        if (entry.has_restart()) printer.PrintRestart(entry);
        request.set_after_position(entry.position());
      }
      if (response.has_task()) task = response.task();
      context.console.out.flush();
    };
    const absl::Status status = broker->Read(&v1::OutputService::Stub::StreamOutput, request, deadline, print);
    if (task || (status.ok() && request.stored_only())) return task;
    // The next call reads the token file again.
    const bool token_expired = responded && absl::IsUnauthenticated(status);
    if (!status.ok() && !token_expired && !(ever_responded && ExitCodeOf(status) == kExitUnavailable)) return status;
    absl::SleepFor(std::min(deadline - ElapsedNow(), kStreamReconnectDelay));
    if (ElapsedNow() >= deadline) {
      return absl::DeadlineExceededError(fmt::format("task {} did not finish in time; continue with --after {}",
                                                     request.task_id(), request.after_position()));
    }
  }
}

absl::StatusOr<int> StreamTask(CommandContext& context, const StreamArguments& arguments) {
  ASSIGN_OR_RETURN(const std::string id, SelectTask(context, arguments.task));
  if (arguments.link) {
    v1::CreateStreamLinkRequest request = arguments.link_request;
    request.set_task_id(id);
    ASSIGN_OR_RETURN(const auto link, Call(context, &v1::OutputService::Stub::CreateStreamLink, request));
    RETURN_IF_ERROR(PrintMessage(context, link, id, [&] { return link.url() + "\n"; }));
    return kExitOk;
  }
  if (context.globals.format == Format::kName) return absl::InvalidArgumentError(kHasNoName);
  v1::StreamOutputRequest request;
  request.set_task_id(id);
  request.set_after_position(static_cast<uint64_t>(arguments.after));
  request.set_stored_only(arguments.no_follow);
  StreamPrinter printer(context, arguments.after > 0);
  const absl::StatusOr<std::optional<v1::Task>> end = ReadOutputStream(context, request, printer);
  if (context.console.out_is_terminal) printer.EndLine();
  RETURN_IF_ERROR(end.status());
  const std::optional<v1::Task>& task = *end;
  if (!task) return kExitOk;
  if (task->is_workflow()) printer.NoteChildren(id);
  printer.PrintEnd(*task);
  return ReportOutcome(context, *task);
}

}  // namespace

void AddTaskStreamCommand(const CommandGroup& group) {
  auto [command, arguments] =
      group.Add("stream", "Follow a task's output stream until the task finishes; exit like wait",
                "penstock task stream 0000000004000\n"
                "penstock task stream 0000000004000 --after 120 -o jsonl\n"
                "penstock task stream 0000000004000 --link --for 1h",
                StreamTask);
  AddSingleTaskSelector(command, &arguments.task);
  CLI::Option* const after =
      AddNumber(command, "--after", &arguments.after, 0, kAnyNumber, "Start after this position [0]");
  CLI::Option* const no_follow =
      command.add_flag("--no-follow", arguments.no_follow, "Print the stored output, and do not wait for more");
  CLI::Option* const link =
      command.add_flag("--link", arguments.link, "Print a signed URL that serves the stream as server-sent events");
  link->excludes(after)->excludes(no_follow);
  AddField(command, &arguments.link_request, "--for DURATION", "lifetime",
           "Expire the URL after this long, at most 30d [24h]", 1)
      ->needs(link);
}

}  // namespace penstock::cli

// task download and task link.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/files/attach.h"
#include "client/cli/files/deferred_signals.h"
#include "client/files/local.h"
#include "fmt/format.h"
#include "penstock/v1/file_service.grpc.pb.h"

namespace penstock::cli {
namespace {

// Writes a file to standard output as it arrives. A terminal gets only text.
class DownloadPrinter {
 public:
  DownloadPrinter(Console& console, const std::string& name) : console_(console), name_(name) {}

  absl::Status Write(std::string_view data) {
    if (!console_.out_is_terminal) return Print(data);
    held_ += data;
    // The last character may continue in the next part.
    size_t complete = held_.size();
    while (complete > 0 && held_.size() - complete < 3 && (held_[complete - 1] & 0xc0) == 0x80) --complete;
    if (complete > 0 && (held_[complete - 1] & 0xc0) == 0xc0) --complete;
    RETURN_IF_ERROR(Print(std::string_view(held_).substr(0, complete)));
    held_.erase(0, complete);
    return absl::OkStatus();
  }

  absl::Status Finish() {
    RETURN_IF_ERROR(Print(held_));
    return console_.out_is_terminal && line_open_ ? Print("\n") : absl::OkStatus();
  }

 private:
  absl::Status Print(std::string_view data) {
    if (data.empty()) return absl::OkStatus();
    if (console_.out_is_terminal && !IsText(data)) {
      return absl::InvalidArgumentError(
          fmt::format("file {} is binary and cannot be shown on a terminal; use --out FILE", Printable(name_)));
    }
    line_open_ = !data.ends_with('\n');
    console_.out << data << std::flush;
    return console_.out.good() ? absl::OkStatus() : absl::UnknownError("cannot write to standard output");
  }

  Console& console_;
  const std::string& name_;
  std::string held_;
  bool line_open_ = false;
};

struct DownloadArguments {
  TaskSelector task;  // with --unique-key, the first argument is the name
  std::optional<std::string> name;
  std::string out;
  bool input = false;
};

absl::Status DownloadTaskFile(CommandContext& context, const DownloadArguments& arguments) {
  TaskSelector selector = arguments.task;
  std::optional<std::string> name = arguments.name;
  if (!name && !selector.unique_key.empty() && !selector.ids.empty()) {
    name = selector.ids.back();
    selector.ids.clear();
  }
  RETURN_IF_ERROR(CheckSelector(selector));
  if (!name) return absl::InvalidArgumentError("NAME is required; penstock task get lists a task's files");
  ASSIGN_OR_RETURN(const std::string id, SelectTask(context, selector));
  ASSIGN_OR_RETURN(const std::unique_ptr<Client> client, ConnectForTransfer(context));
  const FileOptions options{.input = arguments.input};
  if (!arguments.out.empty() && arguments.out != "-") {
    const DeferredSignals signals;
    absl::Status downloaded;
    const absl::Status saved = file_transfer::WriteToPath(arguments.out, [&](const FileSink& sink) {
      const FileSink save = [&sink](std::string_view data) -> absl::Status {
        RETURN_IF_ERROR(DeferredSignals::Check());
        return sink(data);
      };
      downloaded = client->Download(id, *name, save, options);
      return downloaded;
    });
    RETURN_IF_ERROR(downloaded);
    if (!saved.ok()) return absl::UnknownError(saved.message());  // its exit code must not describe the task
    context.Note(fmt::format("wrote {} to {}", Printable(*name), arguments.out));
    return absl::OkStatus();
  }
  DownloadPrinter printer(context.console, *name);
  const FileSink print = [&printer](std::string_view data) { return printer.Write(data); };
  const absl::Status printed = client->Download(id, *name, print, options);
  if (!context.console.out) return absl::OkStatus();  // RunCli reports it
  RETURN_IF_ERROR(printed);
  return printer.Finish();
}

struct TaskLinkArguments {
  TaskSelector tasks;
  v1::CreateFileLinkRequest request;  // without a name, only its lifetime is used
};

absl::StatusOr<int> CreateTaskLinks(CommandContext& context, const TaskLinkArguments& arguments) {
  // These are the arguments of `task download`.
  const std::vector<std::string>& ids = arguments.tasks.ids;
  if (ids.size() == 2 && arguments.request.name().empty() && !MayNameTask(ids[1])) {
    return absl::InvalidArgumentError(
        fmt::format("invalid task ID '{}'; to link to a file, use --file NAME", Printable(ids[1])));
  }
  return ForEachTask(context, arguments.tasks, [&](const std::string& id) -> absl::Status {
    if (arguments.request.name().empty()) {
      v1::CreateResultLinkRequest request;
      request.set_task_id(id);
      if (arguments.request.has_lifetime()) *request.mutable_lifetime() = arguments.request.lifetime();
      ASSIGN_OR_RETURN(const auto link, Call(context, &TaskStub::CreateResultLink, request));
      return PrintMessage(context, link, id, [&] { return link.url() + "\n"; });
    }
    v1::CreateFileLinkRequest request = arguments.request;
    request.set_task_id(id);
    ASSIGN_OR_RETURN(const auto link, Call(context, &v1::FileService::Stub::CreateFileLink, request));
    return PrintMessage(context, link, id, [&] { return link.url() + "\n"; });
  });
}

}  // namespace

void AddTaskDownloadCommand(const CommandGroup& group) {
  auto [command, arguments] = group.Add("download", "Print an output or input file of a task",
                                        "penstock task download 0000000004000 report.html > report.html\n"
                                        "penstock task download 0000000004000 junit.xml --input --out junit.xml",
                                        DownloadTaskFile);
  AddSingleTaskSelector(command, &arguments.task);
  AddText(command, "NAME", &arguments.name, "NAME", "File name (required)");
  command.add_flag("--input", arguments.input, "Select an input file instead of an output");
  AddText(command, "--out", &arguments.out, "FILE", "Write to this file instead of standard output");
}

void AddTaskLinkCommand(const CommandGroup& group) {
  auto [command, arguments] =
      group.Add("link", "Create expiring signed URLs for reading task results or files without a token",
                "penstock task link 0000000004000 --for 7d\npenstock task link 0000000004000 --file report.html",
                CreateTaskLinks);
  AddTaskSelector(command, &arguments.tasks);
  v1::CreateFileLinkRequest* const request = &arguments.request;
  AddField(command, request, "--for DURATION", "lifetime", "Expire the URLs after this long, at most 30d [24h]", 1);
  AddField(command, request, "--file NAME", "name", "Link to the task's file with this name instead of its result")
      ->check(RejectEmpty);
  AddField(command, request, "--input", "input", "Select an input file instead of an output")->needs("--file");
}

}  // namespace penstock::cli

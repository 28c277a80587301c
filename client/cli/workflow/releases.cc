#include "client/cli/workflow/releases.h"

#include <algorithm>
#include <cstdint>

#include "client/cli/command.h"
#include "client/cli/selection.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

struct MoveArguments {
  TaskSelector tasks;  // with `from`, its queue, type and group are a filter
  std::string from;
  std::string to;
  bool yes = false;
  bool unpin = false;
  bool dry_run = false;
};

// False if the caller may not read the queue: that must not fail a change that has succeeded.
bool LacksWorker(CommandContext& context, const std::string& queue, const std::string& release) {
  if (release.empty()) return false;
  const absl::StatusOr<v1::GetQueueResponse> response = Call(context, &AdminStub::GetQueue, queue);
  if (!response.ok()) return false;
  const auto& releases = response->queue().stats().releases();
  return std::any_of(releases.begin(), releases.end(),
                     [&](const v1::ReleaseStats& each) { return each.release() == release && each.workers() == 0; });
}

absl::Status MoveWorkflow(CommandContext& context, const std::string& id, const std::string& release) {
  v1::UpdateTaskRequest request;
  request.set_task_id(id);
  request.set_release(release);
  ASSIGN_OR_RETURN(const v1::UpdateTaskResponse response, Call(context, &TaskStub::UpdateTask, request));
  return PrintMessage(context, response, id, [&] {
    return release.empty()
               ? fmt::format("workflow {} unpinned\n", id)
               : fmt::format("workflow {} moved to release {}{}\n", id, release, UnservedReleaseText(context, id));
  });
}

absl::StatusOr<int> MoveWorkflows(CommandContext& context, const MoveArguments& arguments) {
  if (arguments.to.empty() && !arguments.unpin) return absl::InvalidArgumentError("--to or --unpin is required");
  const TaskSelector& tasks = arguments.tasks;
  if (arguments.from.empty()) {
    if (!tasks.queue.empty() && tasks.unique_key.empty()) {
      return absl::InvalidArgumentError("--queue requires --from or --unique-key");
    }
    return ForEachTask(context, tasks, [&](const std::string& id) { return MoveWorkflow(context, id, arguments.to); });
  }
  if (tasks.group && tasks.group->empty()) return absl::InvalidArgumentError("--group: must not be empty with --from");
  v1::BulkJobSpec spec;
  spec.set_action(v1::BULK_ACTION_SET_RELEASE);
  spec.set_target_release(arguments.to);
  spec.set_dry_run(arguments.dry_run);
  spec.mutable_filter()->set_queue(tasks.queue);
  spec.mutable_filter()->set_release(arguments.from);
  spec.mutable_filter()->set_type(tasks.type);
  spec.mutable_filter()->set_group(tasks.group.value_or(""));
  ASSIGN_OR_RETURN(const int code, ConfirmAndRunBulkJob(context, spec, {.yes = arguments.yes}));
  if (LacksWorker(context, tasks.queue, arguments.to)) {
    context.Note(
        fmt::format("release {} has no worker in queue {}; its workflows wait for one", arguments.to, tasks.queue));
  }
  return code;
}

Row ReleaseRow(const v1::Queue& queue, const v1::ReleaseStats& release) {
  return {{{.title = "RELEASE"}, {release.release(), Style::kBold}},
          {{.title = "QUEUE", .shrink_to = 10}, queue.name()},
          {{.title = "UNFINISHED", .right = true}, FormatCount(release.tasks())},
          {{.title = "WORKERS", .right = true},
           release.workers() == 0 ? Cell("none", Style::kYellow) : Cell(FormatCount(release.workers()))}};
}

}  // namespace

std::string ReleaseWork(const v1::ReleaseStats& release) {
  return fmt::format("{}, {}", CountOf(release.tasks(), "unfinished workflow"),
                     release.workers() == 0 ? "no worker" : CountOf(release.workers(), "worker"));
}

std::string UnservedReleaseText(CommandContext& context, const std::string& workflow) {
  const absl::StatusOr<v1::GetTaskResponse> response = Call(context, &TaskStub::GetTask, workflow);
  if (!response.ok()) return "";  // as in LacksWorker
  const v1::Task& task = response->task();
  if (!LacksWorker(context, task.spec().queue(), task.release())) return "";
  return fmt::format("; release {} has no worker in queue {}", Printable(task.release()), task.spec().queue());
}

std::string OmittedReleasesText(const v1::Queue& queue) {
  constexpr int kReleasesListed = 100;  // as in QueueStats.releases
  if (queue.stats().releases_size() < kReleasesListed) return "";
  return fmt::format("only {} releases are listed; check another with penstock workflow list -q {} --release RELEASE",
                     kReleasesListed, queue.name());
}

absl::Status PrintReleaseSummary(CommandContext& context, const v1::TaskFilter& filter) {
  const TableOptions options = context.MakeTableOptions();
  if (context.globals.format != Format::kTable || !options.headers) return absl::OkStatus();
  Table table;
  bool any = false;
  std::string notes;
  const auto add = [&](const v1::Queue& queue) {
    const std::string omitted = filter.release().empty() ? OmittedReleasesText(queue) : "";
    if (!omitted.empty()) notes += omitted + "\n";
    for (const v1::ReleaseStats& release : queue.stats().releases()) {
      if (!filter.release().empty() && release.release() != filter.release()) continue;
      table.Add(ReleaseRow(queue, release));
      any = true;
    }
  };
  if (filter.queue().empty()) {
    RETURN_IF_ERROR(WalkPages(context, {.limit = 0, .page_token = {}}, &AdminStub::ListQueues, {},
                              &v1::ListQueuesResponse::queues, add)
                        .status());
  } else {
    ASSIGN_OR_RETURN(const v1::GetQueueResponse response, Call(context, &AdminStub::GetQueue, filter.queue()));
    add(response.queue());
  }
  if (any) context.console.out << "\n" << table.Render(options) << notes;
  return absl::OkStatus();
}

void AddWorkflowMoveCommand(const CommandGroup& group) {
  auto [command, arguments] = group.Add("move", "Move started workflows to another release, from their next run on",
                                        "penstock workflow move 0000000004000 --to v42\n"
                                        "penstock workflow move --queue orders --from v41 --to v42 --yes",
                                        MoveWorkflows);
  AddNames(command, "WORKFLOW", &arguments.tasks.ids, "One or more workflow IDs")->required(false);
  AddText(command, "--to", &arguments.to, "RELEASE", "Pin the workflows to this release")->check(RejectEmpty);
  command.add_flag("--unpin", arguments.unpin, "Let a worker of any release continue them")->excludes("--to");
  AddText(command, "-q,--queue", &arguments.tasks.queue, "QUEUE", "Use this queue for --from or --unique-key");
  AddUniqueKeyOption(command, &arguments.tasks.unique_key);
  AddKeyScopeOptions(command, &arguments.tasks);
  command.get_option("--type")->description("Move only workflows of this type");
  command.get_option("--group")->description("Move only workflows in this group");
  AddText(command, "--from", &arguments.from, "RELEASE", "Move all unfinished and dead workflows of this release")
      ->check(RejectEmpty)
      ->needs("--queue")
      ->excludes("WORKFLOW", "--unique-key");
  command.add_flag("--dry-run", arguments.dry_run, "Count the matching workflows without moving them")->needs("--from");
  command.add_flag("--yes", arguments.yes, "Skip the confirmation prompt");
}

}  // namespace penstock::cli

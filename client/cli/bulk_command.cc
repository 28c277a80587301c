#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "client/cli/bulk_run.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/deletion.h"
#include "client/cli/selection.h"
#include "client/cli/task_filter_options.h"
#include "client/cli/task_selector.h"
#include "client/proto_time.h"
#include "common/input.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

struct BulkArguments : BulkRunOptions {
  v1::BulkJobSpec spec;  // but for its filter
  TaskFilterOptions filter;
  bool wait = false;
  std::optional<std::string> ids_file;
};

std::string ActionWord(v1::BulkAction action) { return Word(v1::BulkAction_Name(action), "BULK_ACTION_"); }

absl::Status ReadIds(CommandContext& context, const std::string& file, std::vector<std::string>* ids) {
  constexpr size_t kFileBytesMax = 4 << 20;
  const absl::StatusOr<std::string> text =
      file == "-" ? ReadAll(context.console.in, kFileBytesMax) : ReadFile(file, kFileBytesMax);
  if (!text.ok())
    return absl::InvalidArgumentError(
        fmt::format("--ids-from: cannot read {}: {}", file, std::string(text.status().message())));
  for (const absl::string_view id :
       absl::StrSplit(absl::StripPrefix(*text, "\xef\xbb\xbf"), absl::ByAnyChar(" \t\r\n"), absl::SkipEmpty())) {
    if (!MayNameTask(std::string(id))) {
      return absl::InvalidArgumentError(
          fmt::format("--ids-from: invalid task ID '{}'; expected UTF-8 text with one ID per line",
                      Printable(std::string(id.substr(0, 40)))));
    }
    ids->emplace_back(id);
  }
  // Without ids the job would take every task.
  return ids->empty() ? absl::InvalidArgumentError("--ids-from: the file contains no task IDs") : absl::OkStatus();
}

// Says which states a deletion leaves out, unless the user has clearly chosen them.
void NoteOmittedStates(CommandContext& context, const v1::BulkJobSpec& spec) {
  if (spec.filter().states().empty()) {
    context.Note(
        "completed tasks are not included; use --all-states to delete every waiting and finished task that matches");
  } else if (DeletesCompleted(spec) && spec.filter().states_size() == 1) {
    context.Note("waiting, dead and cancelled tasks are not included; use --all-states to delete them too");
  }
}

absl::StatusOr<int> RunBulk(CommandContext& context, const BulkArguments& arguments) {
  if (arguments.wait && arguments.detach) return absl::InvalidArgumentError("use either --wait or --detach, not both");
  v1::BulkJobSpec spec = arguments.spec;
  *spec.mutable_filter() = MakeFilter(arguments.filter, context.Now());
  RETURN_IF_ERROR(CheckEmptyOption(context, arguments.filter, /*is_job=*/true));
  if (spec.filter().queue().empty() && spec.filter().tag().empty() && spec.action() == v1::BULK_ACTION_DELETE) {
    return absl::InvalidArgumentError("--queue is required, unless you delete by --tag");
  }
  BulkRunOptions options = arguments;
  if (arguments.ids_file) RETURN_IF_ERROR(ReadIds(context, *arguments.ids_file, &options.ids));
  if (spec.action() == v1::BULK_ACTION_DELETE) NoteOmittedStates(context, spec);
  return ConfirmAndRunBulkJob(context, spec, options);
}

void AddBulkAction(const CommandGroup& group, v1::BulkAction action, const std::string& help,
                   const std::vector<v1::TaskState>& states, const std::string& examples) {
  auto [command, arguments] = group.Add(ActionWord(action), help, examples, RunBulk);
  v1::BulkJobSpec* const spec = &arguments.spec;
  spec->set_action(action);
  AddStateOption(command, &arguments.filter, states);
  if (action == v1::BULK_ACTION_DELETE) {
    const auto add_states = [filter = &arguments.filter.filter] { AddDeletableStates(filter); };
    command.add_flag_callback("--all-states", add_states, "Match every state except running, including completed")
        ->excludes("--state");
  }
  AddTaskFilterOptions(command, &arguments.filter);
  if (action != v1::BULK_ACTION_CANCEL) command.remove_option(command.get_option("--worker"));
  if (action == v1::BULK_ACTION_DELETE) {
    command.get_option("--queue")->check(RejectEmpty)->description("Filter by queue [with --tag: all queues]");
  } else {
    command.get_option("--queue")->required();
  }
  AddTexts(
      command, "--id", [ids = &arguments.ids](const std::string& id) { ids->push_back(id); }, "TASK",
      "Only this task; may be repeated");
  AddText(command, "--ids-from", &arguments.ids_file, "FILE",
          "Only the tasks whose IDs are in FILE, one per line; - is standard input");
  command.get_option("--unique-key")->excludes("--id", "--ids-from");
  AddRate(
      command, "--rate", [spec](const Rate& rate) { spec->set_rate(rate.PerSecond()); },
      "Limit the processing rate, for example 100/s [as fast as other work allows]");
  AddNumber(
      command, "--limit", [spec](int limit) { spec->set_limit(static_cast<uint64_t>(limit)); }, 1, 1'000'000'000,
      "Process at most this many tasks [all]");
  if (action == v1::BULK_ACTION_CANCEL)
    AddField(command, spec, "--reason TEXT", "reason", "Record this reason on each task");
  if (action == v1::BULK_ACTION_MOVE) {
    AddField(command, spec, "--to QUEUE", "target_queue",
             "Move the tasks to this queue [the queue from which each was dead-lettered]");
  }
  AddField(command, spec, "--dry-run", "dry_run", "Count the matching tasks by state without changing them");
  command.add_flag("--wait", arguments.wait, "Show progress until the job finishes (the default)");
  command.add_flag("--detach", arguments.detach, "Print the job ID and exit while the job runs on the broker");
  if (action != v1::BULK_ACTION_RETRY) command.add_flag("--yes", arguments.yes, "Skip the confirmation prompt");
}

Style JobStyle(v1::BulkJobState state) {
  switch (state) {
    case v1::BULK_JOB_STATE_DONE:
      return Style::kGreen;
    case v1::BULK_JOB_STATE_FAILED:
      return Style::kRed;
    case v1::BULK_JOB_STATE_STOPPED:
      return Style::kYellow;
    default:
      return Style::kBold;
  }
}

std::string QueueOfJob(const v1::BulkJobSpec& spec) {
  return spec.filter().queue().empty() ? "(all)" : spec.filter().queue();
}

// "2/s", "0.5/s".
std::string RateText(double rate) {
  return fmt::format("{}/s", rate >= 10 ? FormatRate(rate) : fmt::format("{:.3g}", rate));
}

std::string RenderJob(const CommandContext& context, const v1::BulkJob& job) {
  const v1::BulkJobSpec& spec = job.spec();
  Facts facts(9);
  facts.Add("bulk job", Paint(job.job_id(), Style::kBold, context.Color()));
  facts.Add("state", Paint(BulkStateWord(job.state()), JobStyle(job.state()), context.Color()));
  facts.Add("error", Printable(job.error()));
  facts.Add("action", ActionWord(spec.action()) + (spec.dry_run() ? " (dry run: no tasks are changed)" : ""));
  facts.Add("queue", Printable(QueueOfJob(spec)));
  facts.Add("target", Printable(spec.target_queue()));
  if (spec.has_target_release())
    facts.Add("release", spec.target_release().empty() ? "none" : Printable(spec.target_release()));
  facts.Add("tasks", Describe(spec.filter()));
  if (spec.rate() > 0) facts.Add("rate", RateText(spec.rate()));
  if (spec.limit() > 0) facts.Add("limit", CountOf(spec.limit(), "task"));
  facts.Add("reason", Printable(spec.reason()));
  facts.Add("started", RelativeAndExact(FromProto(job.create_time()), context.Now()));
  if (job.has_end_time()) facts.Add("ended", RelativeAndExact(FromProto(job.end_time()), context.Now()));
  facts.Add("counts", BulkCounts(job));
  for (const std::string& warning : job.warnings()) facts.Add("warning", Printable(warning));
  for (const std::string& id : job.compensated_workflow_ids()) {
    facts.Add("skipped", fmt::format("compensated workflow {}; retry it with --from", Printable(id)));
  }
  return facts.text;
}

Row JobRow(const v1::BulkJob& job, absl::Time now) {
  return {{{.title = "ID"}, {job.job_id(), Style::kBold}},
          {{.title = "ACTION"}, ActionWord(job.spec().action()) + (job.spec().dry_run() ? " (dry run)" : "")},
          {{.title = "QUEUE", .shrink_to = 10}, QueueOfJob(job.spec())},
          {{.title = "STATE"}, {BulkStateWord(job.state()), JobStyle(job.state())}},
          {{.title = "SEEN", .right = true, .optional = 1}, FormatCount(job.seen())},
          {{.title = "FITTED", .right = true}, FormatCount(job.matched())},
          {{.title = "CHANGED", .right = true}, FormatCount(job.changed())},
          {{.title = "SKIPPED", .right = true}, FormatCount(job.skipped())},
          {{.title = "STARTED", .right = true}, Relative(FromProto(job.create_time()), now)},
          {{.title = "ENDED", .right = true, .optional = 2}, Relative(FromProto(job.end_time()), now)},
          {{.title = "TASKS", .shrink_to = 16, .optional = 3}, Describe(job.spec().filter())}};
}

absl::Status ListJobs(CommandContext& context, const v1::ListBulkJobsRequest& request) {
  ASSIGN_OR_RETURN(const v1::ListBulkJobsResponse response, Call(context, &BulkStub::ListBulkJobs, request));
  ListPrinter list(context, "bulk jobs");
  for (const v1::BulkJob& job : response.jobs()) list.Add(job, JobRow(job, context.Now()));
  list.Finish();
  return absl::OkStatus();
}

using Ids = std::vector<std::string>;

absl::StatusOr<int> GetJobs(CommandContext& context, const Ids& ids) {
  return context.ForEach(ids, [&](const std::string& id) -> absl::Status {
    ASSIGN_OR_RETURN(const v1::GetBulkJobResponse response, Call(context, &BulkStub::GetBulkJob, id));
    return PrintStory(context, response.job(), id, [&] { return RenderJob(context, response.job()); });
  });
}

absl::StatusOr<int> WaitForJobs(CommandContext& context, const Ids& ids) {
  std::vector<int> codes;
  for (const std::string& id : ids) {
    const absl::StatusOr<int> code = WaitForBulkJob(context, id);
    if (!code.ok()) context.Error(ids.size() == 1 ? code.status() : Annotate(code.status(), id));
    codes.push_back(code.ok() ? *code : ExitCodeOf(code.status()));
  }
  return CombineExitCodes(codes);
}

absl::StatusOr<int> StopJobs(CommandContext& context, const Ids& ids) {
  return context.ForEach(ids, [&](const std::string& id) -> absl::Status {
    ASSIGN_OR_RETURN(const v1::StopBulkJobResponse response, Call(context, &BulkStub::StopBulkJob, id));
    return PrintMessage(context, response.job(), id, [&] { return BulkLine(response.job()); });
  });
}

}  // namespace

void AddBulkCommands(const CommandGroup& root) {
  const CommandGroup group =
      root.AddGroup("bulk", "Cancel, retry, delete, rerun or move all tasks that match a filter",
                    "penstock bulk cancel --queue mail --where 'payload.customer == 42' --dry-run\n"
                    "penstock bulk retry --queue mail --state dead --error timeout --rate 100/s\n"
                    "penstock bulk list");

  AddBulkAction(group, v1::BULK_ACTION_CANCEL, "Cancel waiting tasks and ask running tasks to stop",
                {v1::TASK_STATE_SCHEDULED, v1::TASK_STATE_AVAILABLE, v1::TASK_STATE_RUNNING, v1::TASK_STATE_RETRYABLE,
                 v1::TASK_STATE_BLOCKED},
                "penstock bulk cancel --queue mail --where 'payload.customer == 42' --dry-run\n"
                "penstock bulk cancel --queue mail --where 'payload.customer == 42' --reason \"opted out\" --yes");
  AddBulkAction(group, v1::BULK_ACTION_RETRY, "Run failed and stopped tasks now, and scheduled tasks on request",
                {v1::TASK_STATE_SCHEDULED, v1::TASK_STATE_RETRYABLE, v1::TASK_STATE_DEAD, v1::TASK_STATE_BLOCKED},
                "penstock bulk retry --queue mail --state dead --error timeout --rate 100/s\n"
                "penstock bulk retry --queue mail --state retryable --limit 10");
  AddBulkAction(group, v1::BULK_ACTION_DELETE,
                "Delete waiting, dead and cancelled tasks, and completed tasks on request", DeletableStates(),
                "penstock bulk delete --tag customer-42 --all-states --dry-run\n"
                "penstock bulk delete --queue mail --state dead --created-before 7d --detach --yes");

  AddBulkAction(group, v1::BULK_ACTION_RERUN, "Enqueue new tasks with the input of finished tasks",
                {v1::TASK_STATE_COMPLETED, v1::TASK_STATE_CANCELLED, v1::TASK_STATE_DEAD},
                "penstock bulk rerun --queue mail --where 'payload.customer == 42' --created-after 1h --dry-run");
  AddBulkAction(group, v1::BULK_ACTION_MOVE, "Move waiting tasks to another queue, or back from a dead-letter queue",
                {v1::TASK_STATE_SCHEDULED, v1::TASK_STATE_AVAILABLE, v1::TASK_STATE_RETRYABLE},
                "penstock bulk move --queue mail-failed --rate 100/s --yes\n"
                "penstock bulk move --queue mail --type mail.digest --to digests --yes");

  group.Add("list", "List running jobs and jobs that finished in the last 24 hours, newest first", "penstock bulk list",
            ListJobs);

  const auto add_named = [&](const std::string& verb, const std::string& help,
                             absl::StatusOr<int> (*run)(CommandContext&, const Ids&)) {
    auto [command, ids] = group.Add(verb, help, fmt::format("penstock bulk {} b00063f4e1a2b3c", verb), run);
    AddNames(command, "JOB", &ids, "One or more job IDs");
  };
  add_named("get", "Show a job's action, filter and progress", GetJobs);
  add_named("wait", "Wait for jobs to finish; exit with 0 if all of them succeed", WaitForJobs);
  add_named("stop", "Stop jobs without undoing the changes they have made", StopJobs);
}

}  // namespace penstock::cli

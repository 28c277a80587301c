#include <algorithm>
#include <type_traits>

#include "client/cli/bulk_run.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/dead_letters.h"
#include "client/cli/permissions.h"
#include "client/cli/selection.h"
#include "client/cli/task_filter_options.h"
#include "client/cli/task_view.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

absl::StatusOr<int> ShowDead(CommandContext& context, const TaskSelector& tasks) {
  return ForEachTask(context, tasks, [&](const std::string& id) -> absl::Status {
    ASSIGN_OR_RETURN(const v1::Task task, GetTaskWithPermittedPayload(context, id));
    if (task.state() != v1::TASK_STATE_DEAD && task.dead_letter_source().empty()) {
      return absl::FailedPreconditionError(
          fmt::format("task {} is {}, not dead; see penstock task get {}", id, StateWord(task.state()), id));
    }
    return PrintStory(context, task, id, [&] { return RenderTask(context, task); });
  });
}

// Which dead tasks of a queue.
struct Choice {
  std::vector<std::string> ids;
  TaskFilterOptions filter;
  double rate = 0;
  bool all = false;
  uint64_t limit = 0;
  bool yes = false;
  bool dry_run = false;

  const std::string& queue() const { return filter.filter.queue(); }
};

void AddChoiceOptions(CLI::App& command, Choice* out) {
  AddTaskFilterOptions(command, &out->filter);
  command.remove_option(command.get_option("--worker"));
  command.add_flag("--all", out->all, "Select all matching dead tasks");
  AddNumber(command, "--limit", &out->limit, 1, 1'000'000'000, "Select at most this many dead tasks");
}

// More than a queue and a type, or a rate, is a job for the broker.
bool NeedsJob(const Choice& choice) {
  v1::TaskFilter rest = choice.filter.filter;
  rest.clear_queue();
  rest.clear_type();
  return rest.ByteSizeLong() > 0 || choice.filter.created_after || choice.filter.created_before || choice.rate > 0 ||
         choice.dry_run;
}

v1::BulkJobSpec MakeJob(CommandContext& context, const Choice& choice, v1::BulkAction action) {
  v1::BulkJobSpec spec;
  spec.set_action(action);
  *spec.mutable_filter() = MakeFilter(choice.filter, context.Now());
  spec.mutable_filter()->add_states(v1::TASK_STATE_DEAD);
  spec.set_rate(choice.rate);
  spec.set_limit(choice.limit);
  spec.set_dry_run(choice.dry_run);
  return spec;
}

// How many dead tasks there are to choose from.
absl::StatusOr<uint64_t> CountDead(CommandContext& context, const Choice& choice) {
  ASSIGN_OR_RETURN(const v1::GetQueueResponse response, Call(context, &AdminStub::GetQueue, choice.queue()));
  return response.queue().stats().dead();
}

// A unique key stands for IDs, so it needs neither --all nor --limit.
Choice WithImpliedAll(Choice choice) {
  if (!choice.filter.filter.unique_key().empty() && choice.limit == 0) choice.all = true;
  return choice;
}

absl::Status CheckQueueChoice(const Choice& choice) {
  if (choice.queue().empty()) return absl::InvalidArgumentError("no tasks selected; specify --queue QUEUE");
  if (choice.all == (choice.limit > 0))
    return absl::InvalidArgumentError("specify how many tasks with --all or --limit N");
  return absl::OkStatus();
}

// Calls `method` until it has done as many of `dead` tasks as were chosen, and prints the sum of its responses. Tasks
// that die meanwhile are not chosen: it ends. `tasks`: how many a response tells of.
template <class Request, class Response>
absl::Status Repeat(CommandContext& context, const Choice& choice, uint64_t dead,
                    Method<AdminStub, Request, Response> method, uint64_t (Response::*tasks)() const,
                    void (Response::*set_tasks)(uint64_t), std::string_view done, uint64_t moved = 0) {
  constexpr uint64_t kCallMax = 10'000;  // as many as the broker takes in one call
  Request request;
  request.set_queue(choice.queue());
  request.set_type(choice.filter.filter.type());
  Response sum;
  sum.set_remaining(dead);
  sum.set_exhausted(dead == 0);
  uint64_t left = choice.limit > 0 ? std::min(dead, choice.limit - moved) : dead;
  ProgressLine line(context.console);
  while (left > 0 && !sum.exhausted() && sum.remaining() > 0) {
    request.set_limit(static_cast<int>(std::min(left, kCallMax)));
    ASSIGN_OR_RETURN(Response response, Call(context, method, request));
    // Each call looks at the oldest dead tasks, so the next one would find nothing either.
    if ((response.*tasks)() == 0 && !response.exhausted()) {
      return absl::FailedPreconditionError(
          fmt::format("{} {}, but too many others precede the remaining ones; use penstock bulk with --state dead",
                      CountOf((sum.*tasks)(), "dead task"), done));
    }
    left -= std::min(left, (response.*tasks)());
    (response.*set_tasks)((sum.*tasks)() + (response.*tasks)());
    sum.Swap(&response);
    if (left > 0) line.Draw(fmt::format("{} {}", CountOf((sum.*tasks)(), "dead task"), done));
  }
  line.Clear();
  // Skipped tasks stay dead, so the last call has seen them all.
  std::string obsolete;
  if constexpr (std::is_same_v<Response, v1::RedriveDeadTasksResponse>) {
    NoteCompensated(context, sum.compensated_workflow_ids());
    obsolete = ObsoleteSuffix(sum.superseded(), sum.expired());
  }
  if (context.globals.format != Format::kTable) (sum.*set_tasks)((sum.*tasks)() + moved);
  return PrintMessage(context, sum, choice.queue(), [&] {
    return fmt::format("queue {}: {} {}, {} left{}\n", choice.queue(), CountOf((sum.*tasks)(), "dead task"), done,
                       FormatCount(sum.remaining()), obsolete);
  });
}

// `moved` dead letters have been redriven already.
absl::StatusOr<int> RedriveDead(CommandContext& context, Choice choice, uint64_t moved) {
  ASSIGN_OR_RETURN(const uint64_t dead, CountDead(context, choice));
  const bool done = moved > 0 && (dead == 0 || moved == choice.limit);
  if (done && context.globals.format == Format::kTable) return kExitOk;
  if (done && NeedsJob(choice)) {
    // With these options, scripts expect a job.
    v1::BulkJob job;
    *job.mutable_spec() = MakeJob(context, choice, v1::BULK_ACTION_MOVE);
    job.set_state(v1::BULK_JOB_STATE_DONE);
    job.set_matched(moved);
    job.set_changed(moved);
    RETURN_IF_ERROR(PrintMessage(context, job, choice.queue(), [] { return std::string(); }));
    return kExitOk;
  }
  if (NeedsJob(choice)) {
    if (!choice.all) choice.limit -= moved;
    return ConfirmAndRunBulkJob(context, MakeJob(context, choice, v1::BULK_ACTION_RETRY), {});
  }
  RETURN_IF_ERROR(Repeat(context, choice, dead, &AdminStub::RedriveDeadTasks, &v1::RedriveDeadTasksResponse::redriven,
                         &v1::RedriveDeadTasksResponse::set_redriven, "redriven", moved));
  return kExitOk;
}

absl::StatusOr<int> RedriveQueue(CommandContext& context, const Choice& choice) {
  RETURN_IF_ERROR(CheckEmptyOption(context, choice.filter, /*is_job=*/true));
  RETURN_IF_ERROR(CheckQueueChoice(choice));
  // Dead letters go first. Otherwise a redriven task that fails at once would be redriven again.
  uint64_t moved = 0;
  const absl::Status status = RedriveDeadLetters(context, MakeJob(context, choice, v1::BULK_ACTION_MOVE), &moved);
  // A failed job may have moved tasks, so the rest of a limit is unknown.
  if (!choice.all || ExitCodeOf(status) == kExitUnavailable) RETURN_IF_ERROR(status);
  if (!status.ok() && CountDead(context, choice).value_or(0) == 0) return status;
  ASSIGN_OR_RETURN(const int code, RedriveDead(context, choice, moved));
  RETURN_IF_ERROR(status);
  return code;
}

absl::StatusOr<int> Redrive(CommandContext& context, const Choice& choice) {
  if (choice.ids.empty()) return RedriveQueue(context, WithImpliedAll(choice));
  if (choice.filter.filter.ByteSizeLong() > 0 || NeedsJob(choice) || choice.all || choice.limit > 0) {
    return absl::InvalidArgumentError("use either task IDs or --queue and its filters, not both");
  }
  return context.ForEach(choice.ids, [&](const std::string& id) -> absl::Status {
    ASSIGN_OR_RETURN(const v1::GetTaskResponse got, Call(context, &TaskStub::GetTask, id));
    if (got.task().state() != v1::TASK_STATE_DEAD) {
      if (!got.task().dead_letter_source().empty()) return RedriveDeadLetter(context, got.task());
      return absl::FailedPreconditionError(fmt::format("task {} is {}, not dead", id, StateWord(got.task().state())));
    }
    ASSIGN_OR_RETURN(const v1::RetryTaskResponse response, Call(context, &TaskStub::RetryTask, id));
    return PrintMessage(context, response, id, [&] { return fmt::format("task {} is available again\n", id); });
  });
}

absl::StatusOr<int> PromptAndPurgeDead(CommandContext& context, const Choice& choice, const v1::TaskFilter& filter) {
  ASSIGN_OR_RETURN(const uint64_t purged, PromptAndDelete(context, filter, choice.limit));
  ASSIGN_OR_RETURN(const uint64_t remaining, CountDead(context, choice));
  v1::PurgeDeadTasksResponse response;
  response.set_purged(purged);
  response.set_remaining(remaining);
  response.set_exhausted(choice.all || remaining == 0 || purged < choice.limit);
  RETURN_IF_ERROR(PrintMessage(context, response, choice.queue(), [&] {
    return fmt::format("queue {}: {} deleted, {} left\n", choice.queue(), CountOf(purged, "dead task"),
                       FormatCount(remaining));
  }));
  return kExitOk;
}

absl::StatusOr<int> PurgeDead(CommandContext& context, const Choice& given) {
  const Choice choice = WithImpliedAll(given);
  RETURN_IF_ERROR(CheckEmptyOption(context, choice.filter, /*is_job=*/true));
  RETURN_IF_ERROR(CheckQueueChoice(choice));
  const v1::BulkJobSpec job = MakeJob(context, choice, v1::BULK_ACTION_DELETE);
  RETURN_IF_ERROR(NoteKeptDeadLetters(context, job.filter()));
  if (NeedsJob(choice)) return ConfirmAndRunBulkJob(context, job, {.yes = choice.yes});
  if (context.Prompts(choice.yes)) return PromptAndPurgeDead(context, choice, job.filter());
  ASSIGN_OR_RETURN(const uint64_t dead, CountDead(context, choice));
  const std::string& type = choice.filter.filter.type();
  const std::string most = choice.limit > 0 ? fmt::format("at most {} of ", FormatCount(choice.limit)) : "";
  const std::string which = type.empty() ? "" : fmt::format(", limited to type {}", type);
  RETURN_IF_ERROR(context.Confirm(
      choice.yes,
      fmt::format("This will delete {}{} in queue {}{}.", most, CountOf(dead, "dead task"), choice.queue(), which),
      choice.queue()));
  RETURN_IF_ERROR(Repeat(context, choice, dead, &AdminStub::PurgeDeadTasks, &v1::PurgeDeadTasksResponse::purged,
                         &v1::PurgeDeadTasksResponse::set_purged, "deleted"));
  return kExitOk;
}

}  // namespace

void AddDeadCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("dead", "Inspect, redrive and purge dead (permanently failed) tasks",
                                           "penstock dead list\n"
                                           "penstock dead show 0000000004000\n"
                                           "penstock dead redrive --queue mail --all");
  AddDeadListCommand(group);

  auto [show, shown] = group.Add("show", "Show the attempts, errors and payload of dead tasks",
                                 "penstock dead show 0000000004000", ShowDead);
  AddTaskSelector(show, &shown);

  auto [redrive, redriven] =
      group.Add("redrive", "Return dead and dead-lettered tasks to their queues, with new attempts",
                "penstock dead redrive 0000000004000\n"
                "penstock dead redrive --queue mail --limit 1        # try one task first\n"
                "penstock dead redrive --queue mail --type mail.send --all\n"
                "penstock dead redrive --queue mail --error timeout --all --rate 100/s",
                Redrive);
  AddNames(redrive, "TASK", &redriven.ids, "Task IDs, as an alternative to --queue")->required(false);
  AddChoiceOptions(redrive, &redriven);
  AddRate(
      redrive, "--rate", [rate = &redriven.rate](const Rate& given) { *rate = given.PerSecond(); },
      "Redrive at this rate in a bulk job, for example 100/s");

  auto [purge, purged] =
      group.Add("purge", "Permanently delete dead tasks", "penstock dead purge --queue mail --all --yes", PurgeDead);
  AddChoiceOptions(purge, &purged);
  purge.add_flag("--dry-run", purged.dry_run, "Count the tasks without deleting them");
  purge.add_flag("--yes", purged.yes, "Skip the confirmation prompt");
}

}  // namespace penstock::cli

#include "client/cli/dead_letters.h"

#include <algorithm>
#include <map>

#include "client/cli/bulk_run.h"
#include "client/cli/output.h"
#include "client/cli/selection.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

v1::TaskFilter DeadLetterFilter(v1::TaskFilter filter, const std::string& queue, const std::string& source) {
  filter.set_queue(queue);
  if (source != "*" || filter.dead_letter_source().empty()) filter.set_dead_letter_source(source);
  filter.clear_states();
  for (const v1::TaskState state : {v1::TASK_STATE_AVAILABLE, v1::TASK_STATE_SCHEDULED, v1::TASK_STATE_RETRYABLE}) {
    filter.add_states(state);
  }
  return filter;
}

// Adds the number of moved tasks to `moved`.
absl::Status MoveToSource(CommandContext& context, const v1::BulkJobSpec& spec, std::vector<std::string> ids,
                          uint64_t* moved) {
  constexpr std::ptrdiff_t kIdsPerJob = 100'000;
  std::sort(ids.begin(), ids.end());  // enqueue order
  for (auto next = ids.begin(); next != ids.end();) {
    const auto first = next;
    next += std::min(kIdsPerJob, ids.end() - next);
    ASSIGN_OR_RETURN(const v1::BulkJob job, RunOnSelection(context, spec, std::vector<std::string>(first, next)));
    NoteBulkWarnings(context, job);
    *moved += job.changed();
    const std::string line =
        fmt::format("queue {}: {} redriven to {}{}{}", spec.filter().queue(),
                    CountOf(job.changed(), "dead-lettered task"), Printable(spec.filter().dead_letter_source()),
                    job.skipped() > 0 ? ", " + std::to_string(job.skipped()) + " skipped" : "",
                    ObsoleteSuffix(job.superseded(), job.expired()));
    if (context.globals.format == Format::kTable) {
      RETURN_IF_ERROR(PrintMessage(context, job, job.job_id(), [&] { return line + "\n"; }));
    } else {
      context.Note(line);
    }
  }
  return absl::OkStatus();
}

// Each source has its own job, so that one that is missing or draining does not hold up the others.
absl::Status MoveDeadLetters(CommandContext& context, v1::BulkJobSpec spec, uint64_t* moved) {
  v1::ListTasksRequest request;
  *request.mutable_filter() = spec.filter();
  std::map<std::string, std::vector<std::string>> ids_by_source;
  const auto add = [&](const v1::Task& task) {
    if (!task.dead_letter_source().empty()) ids_by_source[task.dead_letter_source()].push_back(task.task_id());
  };
  const PageOptions page = {.limit = static_cast<int>(spec.limit()), .page_token = {}};
  RETURN_IF_ERROR(WalkPages(context, page, &TaskStub::ListTasks, request, &v1::ListTasksResponse::tasks, add).status());
  const std::string& queue = request.filter().queue();
  absl::Status failure;
  for (auto& [source, ids] : ids_by_source) {
    *spec.mutable_filter() = DeadLetterFilter({}, queue, source);
    const absl::Status status = MoveToSource(context, spec, std::move(ids), moved);
    if (!absl::IsUnknown(status)) RETURN_IF_ERROR(status);  // unknown: the job has ended early
    if (status.ok()) continue;
    context.Note(fmt::format(
        "tasks from {1} stay in queue {0}; to send them elsewhere, use penstock bulk move -q {0} --to QUEUE", queue,
        Printable(source)));
    failure.Update(status);
    if (ToStd(status.message()).ends_with("was stopped")) break;
  }
  return failure;
}

}  // namespace

absl::StatusOr<std::vector<v1::TaskFilter>> DeadLetterFilters(CommandContext& context, const v1::TaskFilter& dead,
                                                              bool follow) {
  std::vector<v1::TaskFilter> filters;
  const auto add_own = [&](const v1::Queue& queue) {
    if (filters.empty() && !queue.dead_letter_sources().empty())
      filters.push_back(DeadLetterFilter(dead, dead.queue(), "*"));
  };
  if (dead.queue().empty()) {
    RETURN_IF_ERROR(WalkPages(context, {.limit = 0, .page_token = {}}, &AdminStub::ListQueues, {},
                              &v1::ListQueuesResponse::queues, add_own)
                        .status());
    return filters;
  }
  ASSIGN_OR_RETURN(const v1::GetQueueResponse own, Call(context, &AdminStub::GetQueue, dead.queue()));
  add_own(own.queue());
  const std::string& name = own.queue().settings().dead_letter_queue();
  if (!follow || name.empty()) return filters;
  const std::string& wanted = dead.dead_letter_source();
  if (!wanted.empty() && wanted != "*" && wanted != dead.queue()) return filters;
  const absl::StatusOr<v1::GetQueueResponse> target = Call(context, &AdminStub::GetQueue, name);
  if (absl::IsNotFound(target.status())) return filters;
  if (!absl::IsPermissionDenied(target.status())) RETURN_IF_ERROR(target.status());
  if (target.ok()) {
    filters.push_back(DeadLetterFilter(dead, name, dead.queue()));
  } else {
    context.Note(fmt::format(
        "warning: tasks in the dead-letter queue {} are not included: you lack the read permission for it", name));
  }
  return filters;
}

absl::Status RedriveDeadLetters(CommandContext& context, const v1::BulkJobSpec& spec, uint64_t* moved) {
  ASSIGN_OR_RETURN(const std::vector<v1::TaskFilter> filters,
                   DeadLetterFilters(context, spec.filter(), /*follow=*/true));
  v1::BulkJobSpec move = spec;
  for (const v1::TaskFilter& filter : filters) {
    if (spec.limit() > 0 && *moved == spec.limit()) break;
    if (spec.limit() > 0) move.set_limit(spec.limit() - *moved);
    *move.mutable_filter() = filter;
    const absl::Status status = MoveDeadLetters(context, move, moved);
    if (absl::IsPermissionDenied(status) && filter.queue() != spec.filter().queue()) {
      context.Note(Printable(
          fmt::format("warning: tasks stay in the dead-letter queue {}: {}", filter.queue(), ToStd(status.message()))));
      continue;
    }
    RETURN_IF_ERROR(status);
  }
  return absl::OkStatus();
}

absl::Status RedriveDeadLetter(CommandContext& context, const v1::Task& task) {
  const std::string& id = task.task_id();
  v1::BulkJobSpec spec;
  spec.set_action(v1::BULK_ACTION_MOVE);
  *spec.mutable_filter() = DeadLetterFilter({}, task.spec().queue(), task.dead_letter_source());
  ASSIGN_OR_RETURN(const v1::BulkJob job, RunOnSelection(context, spec, {id}));
  NoteBulkWarnings(context, job);
  if (job.superseded() > 0) {
    return absl::FailedPreconditionError(
        fmt::format("task {0} is superseded by a newer task with the same unique key; to run it anyway, use penstock "
                    "task rerun {0}",
                    id));
  }
  if (job.changed() == 0) {
    return absl::FailedPreconditionError(fmt::format(
        "task {0} is no longer waiting in the dead-letter queue, or another task holds its unique key; see penstock "
        "task get {0}",
        id));
  }
  return PrintMessage(context, job, id, [&] {
    return fmt::format("task {} is available again in queue {}, with a new ID\n", id,
                       Printable(task.dead_letter_source()));
  });
}

absl::Status NoteKeptDeadLetters(CommandContext& context, const v1::TaskFilter& dead) {
  ASSIGN_OR_RETURN(const std::vector<v1::TaskFilter> filters, DeadLetterFilters(context, dead, /*follow=*/true));
  for (const v1::TaskFilter& filter : filters) {
    context.Note(fmt::format(
        "tasks that wait in the dead-letter queue {0} are kept; delete them with penstock bulk delete -q {0}",
        filter.queue()));
  }
  return absl::OkStatus();
}

}  // namespace penstock::cli

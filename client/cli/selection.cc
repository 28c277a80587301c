#include "client/cli/selection.h"

#include "client/cli/bulk_run.h"
#include "client/cli/calls.h"
#include "client/cli/deletion.h"
#include "client/cli/exit_code.h"
#include "client/cli/output.h"
#include "client/cli/task_filter_options.h"
#include "common/random.h"
#include "common/status.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

// Starts the job on the given tasks, on those of a dry run, or else on all that match.
absl::StatusOr<v1::BulkJob> StartJob(CommandContext& context, const v1::BulkJobSpec& spec,
                                     const std::vector<std::string>& ids, const std::string& dry_run = "") {
  const bool by_key = !spec.filter().unique_key().empty();
  if (ids.empty() && dry_run.empty() && !by_key) {
    v1::StartBulkJobRequest request;
    *request.mutable_spec() = spec;
    request.set_request_id(RandomHexId());
    ASSIGN_OR_RETURN(const v1::StartBulkJobResponse response, Call(context, &BulkStub::StartBulkJob, request));
    return response.job();
  }
  v1::StartSelectedBulkJobRequest request;
  *request.mutable_spec() = spec;
  request.set_request_id(RandomHexId());
  request.mutable_task_ids()->Assign(ids.begin(), ids.end());
  request.set_dry_run_job_id(dry_run);
  ASSIGN_OR_RETURN(const auto response, Call(context, &BulkStub::StartSelectedBulkJob, request));
  return response.job();
}

absl::StatusOr<v1::BulkJob> CountTasks(CommandContext& context, v1::BulkJobSpec spec,
                                       const std::vector<std::string>& ids) {
  spec.set_dry_run(true);
  spec.set_keep_selection(!spec.filter().queue().empty());
  spec.clear_rate();
  ASSIGN_OR_RETURN(const v1::BulkJob started, StartJob(context, spec, ids));
  return WaitUntilDone(context, started);
}

absl::Status ConfirmJob(CommandContext& context, bool yes, const v1::BulkJobSpec& spec, std::string_view tasks) {
  const std::string& queue = spec.filter().queue();
  if (spec.action() == v1::BULK_ACTION_SET_RELEASE) {
    const std::string& release = spec.target_release();
    const std::string selected = fmt::format("{} in queue {} ({})", tasks, queue, Describe(spec.filter()));
    const std::string change =
        release.empty() ? "unpin " + selected : fmt::format("move {} to release {}", selected, Printable(release));
    return context.Confirm(yes, "This will " + change + ".", queue);
  }
  const std::string action = Word(v1::BulkAction_Name(spec.action()), "BULK_ACTION_");
  if (queue.empty()) {
    return context.Confirm(yes,
                           fmt::format("This will {} {} in all queues: {}.", action, tasks, Describe(spec.filter())),
                           spec.filter().tag());
  }
  return context.Confirm(
      yes, fmt::format("This will {} {} in queue {}: {}.", action, tasks, queue, Describe(spec.filter())), queue);
}

}  // namespace

absl::StatusOr<int> ConfirmAndRunBulkJob(CommandContext& context, const v1::BulkJobSpec& spec,
                                         const BulkRunOptions& options) {
  // A retry can be undone by a cancel; the other actions cannot.
  const bool confirms = !spec.dry_run() && spec.action() != v1::BULK_ACTION_RETRY;
  const bool selects = !options.ids.empty() || !spec.filter().text().empty() || !spec.filter().parent().empty() ||
                       spec.filter().workflows() || !spec.filter().dead_letter_source().empty() ||
                       (confirms && context.Prompts(options.yes));
  std::string tasks = spec.limit() > 0 ? fmt::format("at most {} tasks", spec.limit()) : "tasks";
  v1::BulkJob counted;
  const bool counts = selects && (!spec.dry_run() || options.ids.empty());
  if (counts) {
    ASSIGN_OR_RETURN(counted, CountTasks(context, spec, options.ids));
    tasks = CountOf(counted.matched(), "task") + StatesSuffix(counted);
    if (const uint64_t related = counted.related().deleted() + counted.related().pending(); related > 0) {
      tasks += fmt::format(" (children and events: {})", FormatCount(related));
    }
    if (confirms && DeletesCompleted(spec)) NoteBulkWarnings(context, counted);
    if (counted.running() > 0) {
      context.Note(
          fmt::format("Skipping {}; cancel or wait, then delete again.", CountOf(counted.running(), "running task")));
    }
    if (confirms && counted.without_input() > 0) {
      context.Note(fmt::format("Skipping {} whose input was not kept.", CountOf(counted.without_input(), "task")));
    }
    if (counted.skipped() > counted.without_input()) {
      context.Note(fmt::format("Skipping {}: not found or not matching.",
                               CountOf(counted.skipped() - counted.without_input(), "given task")));
    }
  }
  if (confirms) RETURN_IF_ERROR(ConfirmJob(context, options.yes, spec, tasks));
  // A deletion in all queues follows tasks that move after the count, so it has no selection.
  const bool selected = counts && !spec.filter().queue().empty();
  ASSIGN_OR_RETURN(const v1::BulkJob job,
                   selected ? StartJob(context, spec, {}, counted.job_id()) : StartJob(context, spec, options.ids));
  ASSIGN_OR_RETURN(const int code, ReportBulkJob(context, job, options.detach));
  // Tasks that were running during the count are not in the job's selection.
  return code == kExitOk && !spec.dry_run() && selected && counted.running() > 0 ? int{kExitPartial} : code;
}

absl::StatusOr<uint64_t> PromptAndDelete(CommandContext& context, const v1::TaskFilter& filter, uint64_t limit,
                                         std::string_view also, const std::function<absl::Status()>& recheck) {
  v1::BulkJobSpec spec;
  spec.set_action(v1::BULK_ACTION_DELETE);
  *spec.mutable_filter() = filter;
  spec.set_limit(limit);
  ASSIGN_OR_RETURN(const v1::BulkJob counted, CountTasks(context, spec, {}));
  RETURN_IF_ERROR(ConfirmJob(context, /*yes=*/false, spec,
                             std::string(also) + CountOf(counted.matched(), "task") + StatesSuffix(counted)));
  if (recheck) RETURN_IF_ERROR(recheck());
  ASSIGN_OR_RETURN(const v1::BulkJob started, StartJob(context, spec, {}, counted.job_id()));
  ASSIGN_OR_RETURN(const v1::BulkJob job, WaitUntilDone(context, started));
  if (job.skipped() > 0) {
    context.Note(fmt::format("Skipped {} that changed after the count.", CountOf(job.skipped(), "task")));
  }
  if (job.related().kept() == 0) return job.changed();
  NoteBulkWarnings(context, job);
  return absl::FailedPreconditionError(
      fmt::format("{} deleted, but {} kept", CountOf(job.changed(), "task"), FormatCount(job.related().kept())));
}

absl::StatusOr<v1::BulkJob> RunOnSelection(CommandContext& context, const v1::BulkJobSpec& spec,
                                           const std::vector<std::string>& ids) {
  ASSIGN_OR_RETURN(const v1::BulkJob started, StartJob(context, spec, ids));
  return WaitUntilDone(context, started);
}

}  // namespace penstock::cli

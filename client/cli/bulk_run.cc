#include "client/cli/bulk_run.h"

#include <algorithm>
#include <map>

#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "client/cli/calls.h"
#include "client/cli/deletion.h"
#include "client/cli/exit_code.h"
#include "client/cli/output.h"
#include "client/cli/task_view.h"
#include "common/clock.h"
#include "common/status.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

// How often a job is looked at: soon at first, for short ones.
constexpr absl::Duration kPauseMin = absl::Milliseconds(20);
constexpr absl::Duration kPauseMax = absl::Milliseconds(500);
// While the broker starts anew.
constexpr absl::Duration kAway = absl::Seconds(1);

// What was done to a task.
std::string_view DoneWord(v1::BulkAction action) {
  switch (action) {
    case v1::BULK_ACTION_CANCEL:
      return "cancelled";
    case v1::BULK_ACTION_RETRY:
      return "retried";
    case v1::BULK_ACTION_RERUN:
      return "re-enqueued";
    case v1::BULK_ACTION_MOVE:
    case v1::BULK_ACTION_SET_RELEASE:
      return "moved";
    default:
      return "deleted";
  }
}

absl::StatusOr<v1::BulkJob> WaitUntilEnded(CommandContext& context, v1::BulkJob job) {
  const absl::Duration deadline = context.WaitDeadline();
  const std::string id = job.job_id();
  ProgressLine line(context.console);
  absl::Duration pause = kPauseMin;
  while (job.state() == v1::BULK_JOB_STATE_RUNNING) {
    line.Draw(fmt::format("{}: {}", id, BulkCounts(job)));
    if (ElapsedNow() >= deadline) {
      return absl::DeadlineExceededError(
          fmt::format("bulk job {} is still running: {}; see penstock bulk get {}", id, BulkCounts(job), id));
    }
    absl::SleepFor(std::clamp(deadline - ElapsedNow(), absl::ZeroDuration(), pause));
    pause = std::min(pause * 2, kPauseMax);
    absl::StatusOr<v1::GetBulkJobResponse> next = Call(context, &BulkStub::GetBulkJob, id);
    if (next.ok()) {
      job.Swap(next->mutable_job());
    } else if (ExitCodeOf(next.status()) == kExitUnavailable) {
      // It goes on when the broker is back.
      line.Draw(fmt::format("{}: the broker is unavailable; retrying", id));
      pause = kAway;
    } else {
      return next.status();
    }
  }
  return job;
}

absl::Status FailureOf(const v1::BulkJob& job) {
  return absl::UnknownError(job.error().empty()
                                ? fmt::format("bulk job {} was {}", job.job_id(), BulkStateWord(job.state()))
                                : fmt::format("bulk job {} failed: {}", job.job_id(), job.error()));
}

absl::StatusOr<int> WaitAndReport(CommandContext& context, v1::BulkJob begun) {
  ASSIGN_OR_RETURN(const v1::BulkJob job, WaitUntilEnded(context, std::move(begun)));
  RETURN_IF_ERROR(PrintMessage(context, job, job.job_id(), [&] { return BulkLine(job); }));
  NoteBulkWarnings(context, job);
  if (job.spec().dry_run() && context.console.err_is_terminal) context.Note("dry run: nothing was changed");
  const bool partial = !job.spec().dry_run() && job.running() + job.related().kept() + job.related().pending() > 0;
  if (job.state() == v1::BULK_JOB_STATE_DONE) return partial ? kExitPartial : kExitOk;
  context.Error(FailureOf(job));
  return kExitFailed;
}

}  // namespace

absl::StatusOr<v1::BulkJob> WaitUntilDone(CommandContext& context, const v1::BulkJob& started) {
  ASSIGN_OR_RETURN(v1::BulkJob job, WaitUntilEnded(context, started));
  if (job.state() != v1::BULK_JOB_STATE_DONE) return FailureOf(job);
  return job;
}

absl::StatusOr<int> ReportBulkJob(CommandContext& context, const v1::BulkJob& job, bool detach) {
  if (!detach) return WaitAndReport(context, job);
  RETURN_IF_ERROR(PrintMessage(context, job, job.job_id(), [&] {
    return fmt::format("{} started; check its progress with penstock bulk get {}\n", job.job_id(), job.job_id());
  }));
  return kExitOk;
}

absl::StatusOr<int> WaitForBulkJob(CommandContext& context, const std::string& id) {
  ASSIGN_OR_RETURN(const v1::GetBulkJobResponse response, Call(context, &BulkStub::GetBulkJob, id));
  return WaitAndReport(context, response.job());
}

void NoteBulkWarnings(CommandContext& context, const v1::BulkJob& job) {
  for (const std::string& warning : job.warnings()) {
    // `bulk delete` has said this, with the option to use, before it started the job.
    if (!warning.starts_with("completed tasks, and cancelled ones")) context.Note("warning: " + Printable(warning));
  }
  if (job.not_due() > 0) {
    context.Note("to start scheduled or snoozed tasks early, select them with --state scheduled,retryable or --id");
  }
  NoteCompensated(context, job.compensated_workflow_ids());
}

void NoteCompensated(CommandContext& context, const google::protobuf::RepeatedPtrField<std::string>& workflows) {
  if (workflows.empty()) return;
  context.Note(
      "warning: skipped workflows with undone steps or cancelled children; resume each with `penstock workflow retry "
      "ID --from STEP`, naming the first step that must run again (at most 100 are listed):");
  for (const std::string& id : workflows) context.Note("  " + Printable(id));
}

std::string ObsoleteSuffix(uint64_t superseded, uint64_t expired) {
  std::string text = superseded > 0 ? FormatCount(superseded) + " superseded" : "";
  if (expired > 0) text += (text.empty() ? "" : ", ") + FormatCount(expired) + " expired";
  return text.empty() ? "" : " (" + text + ")";
}

std::string StatesSuffix(const v1::BulkJob& job) {
  std::map<v1::TaskState, uint64_t> counts;
  for (const v1::StateCount& count : job.matched_states()) counts[count.state()] = count.count();
  const auto append = [](std::string* out, const auto& count) {
    *out += FormatCount(count.second) + " " + StateWord(count.first);
  };
  return counts.empty() ? "" : " (" + absl::StrJoin(counts, ", ", append) + ")";
}

std::string BulkCounts(const v1::BulkJob& job) {
  std::string fitted = fmt::format("{} matched{}, {} scanned", CountOf(job.matched(), "task"), StatesSuffix(job),
                                   FormatCount(job.seen()));
  if (job.not_due() > 0)
    fitted += fmt::format("; {} left waiting", CountOf(job.not_due(), "scheduled or snoozed task"));
  if (job.without_input() > 0)
    fitted += fmt::format("; {} without a kept input cannot be rerun", CountOf(job.without_input(), "task"));
  if (job.running() > 0) fitted += fmt::format("; {} not included", CountOf(job.running(), "running task"));
  fitted += RelatedSuffix(job.related(), job.spec().dry_run());
  if (job.spec().dry_run()) return fitted;
  const std::string asked =
      job.asked_to_stop() > 0 ? fmt::format(", {} asked to stop", FormatCount(job.asked_to_stop())) : "";
  return fmt::format("{} {}{}, {} skipped{}; {}", FormatCount(job.changed() - job.asked_to_stop()),
                     DoneWord(job.spec().action()), asked, FormatCount(job.skipped()),
                     ObsoleteSuffix(job.superseded(), job.expired()), fitted);
}

std::string BulkStateWord(v1::BulkJobState state) { return Word(v1::BulkJobState_Name(state), "BULK_JOB_STATE_"); }

std::string BulkLine(const v1::BulkJob& job) {
  return fmt::format("{} {}: {}\n", job.job_id(), BulkStateWord(job.state()), BulkCounts(job));
}

}  // namespace penstock::cli

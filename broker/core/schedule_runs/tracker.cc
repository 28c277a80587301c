#include "broker/core/schedule_runs/tracker.h"

#include <algorithm>
#include <vector>

namespace penstock::broker::schedule_runs {
namespace {

// Of finished runs, and again of unfinished ones.
constexpr ptrdiff_t kMaxRuns = 10;
constexpr size_t kMaxRunErrorBytes = 200;
// Fewer failed attempts are ordinary retries.
constexpr uint32_t kFailedAttemptsToReport = 3;

constexpr std::string_view kErrorOfDeletedTask = "the task was deleted";
constexpr std::string_view kErrorOfOtherQueue = "the task failed in another queue";

bool IsFinishedRun(const ScheduleRun& run) { return IsFinal(run.state); }

std::string DescribeRunError(const ErrorText& error) {
  std::string text(error.type);
  if (!text.empty() && !error.message.empty()) text += ": ";
  text += error.message.substr(0, kMaxRunErrorBytes + 1);
  if (text.empty()) return "the attempt failed without a message";
  if (text.size() <= kMaxRunErrorBytes) return text;
  size_t size = kMaxRunErrorBytes;
  while (size > 0 && (text[size] & 0xC0) == 0x80) --size;  // inside a UTF-8 character
  return text.substr(0, size) + "...";
}

// For a task without a failed attempt.
std::string_view DescribeRunDeath(DeadReason reason) {
  switch (reason) {
    case DeadReason::kExpired:
      return "the task did not start before its deadline";
    case DeadReason::kDropped:
      return "the task was dropped from its full queue";
    case DeadReason::kTimedOut:
      return "the task exceeded its life timeout";
    case DeadReason::kQuarantined:
      return "the task repeatedly crashed its worker";
    default:
      return "the task is dead";
  }
}

RunFailures SummarizeFailures(const std::vector<ScheduleRun>& runs) {
  RunFailures failures;
  uint32_t attempts = 0;
  bool any_died = false;
  for (const ScheduleRun& run : runs) {
    if (run.resolved || (!run.has_died && run.failed_attempts == 0)) continue;
    failures = {.count = failures.count + 1, .error = run.error};
    attempts += run.failed_attempts;
    any_died |= run.has_died;
  }
  return any_died || attempts >= kFailedAttemptsToReport ? failures : RunFailures();
}

// A failure is no news if a later run has already succeeded.
void ReopenFailure(const std::vector<ScheduleRun>& runs, ScheduleRun* run) {
  run->resolved = std::ranges::any_of(
      runs, [run](const ScheduleRun& other) { return &other > run && other.state == State::kCompleted; });
}

// Returns whether the run had an error.
bool ReplaceRunError(ScheduleRun* run, std::string_view text) {
  if (run->error.empty()) return false;
  run->error = text;
  return true;
}

}  // namespace

void Tracker::Restore(ScheduleView* schedule) {
  for (const ScheduleRun& run : schedule->runs) Track(schedule, run);
  schedule->failures = SummarizeFailures(schedule->runs);
}

void Tracker::Remove(const ScheduleView& schedule) {
  for (const ScheduleRun& run : schedule.runs) Untrack(run);
}

void Tracker::AddRun(ScheduleView* schedule, TaskId task, Time tick) {
  if (schedules_.contains(task)) return;
  std::vector<ScheduleRun>& runs = schedule->runs;
  if (std::ssize(runs) - std::ranges::count_if(runs, IsFinishedRun) >= kMaxRuns) {
    // The oldest runs of a backlog finish first, so they stay.
    const auto newest = std::find_if_not(runs.rbegin(), runs.rend(), IsFinishedRun);
    Untrack(*newest);
    runs.erase(std::next(newest).base());
  }
  runs.push_back({.task = task, .tick = tick});
  Track(schedule, runs.back());
  Trim(schedule);
}

void Tracker::ResolveFailures(ScheduleView* schedule) {
  for (ScheduleRun& run : schedule->runs) run.resolved = true;
  schedule->failures = {};
}

void Tracker::HideErrors(ScheduleView* schedule) {
  for (ScheduleRun& run : schedule->runs) ReplaceRunError(&run, kErrorOfOtherQueue);
  schedule->failures = SummarizeFailures(schedule->runs);
}

void Tracker::RecordFailure(TaskId task, std::string_view queue, const ErrorText& error) {
  const auto [schedule, run] = Find(task);
  if (run == nullptr || IsFinishedRun(*run)) return;
  ++run->failed_attempts;
  run->error = queue == schedule->definition->task.queue ? DescribeRunError(error) : std::string(kErrorOfOtherQueue);
  ReopenFailure(schedule->runs, run);
  Changed(schedule);
}

void Tracker::RecordState(TaskId task, State state, DeadReason reason) {
  const auto [schedule, run] = Find(task);
  if (run == nullptr || IsFinishedRun(*run) || run->state == state) return;
  SetState(run, state);
  if (state == State::kDead) {
    run->has_died = true;
    if (run->error.empty()) run->error = DescribeRunDeath(reason);
    ReopenFailure(schedule->runs, run);
  } else if (state == State::kCompleted) {
    run->error.clear();
    for (ScheduleRun& other : schedule->runs) other.resolved |= &other <= run || run->has_died;
  }
  Changed(schedule);
}

void Tracker::Redriven(TaskId task) {
  const auto [schedule, run] = Find(task);
  if (run == nullptr) return;
  SetState(run, State::kAvailable);
  Changed(schedule);
}

void Tracker::Deleted(TaskId task) {
  const auto [schedule, run] = Find(task);
  if (run == nullptr) return;
  if (!IsFinishedRun(*run)) SetState(run, State::kCancelled);
  ReplaceRunError(run, kErrorOfDeletedTask);
  Changed(schedule);
}

void Tracker::QueueDeleted(std::string_view queue) {
  std::vector<TaskId> tasks;
  for (const auto& [task, schedule] : schedules_) {
    if (schedule->definition->task.queue == queue && !Find(task).second->error.empty()) tasks.push_back(task);
  }
  for (const TaskId task : tasks) Deleted(task);
}

const std::string* Tracker::FindQueueOfError(TaskId task) const {
  const auto [schedule, run] = Find(task);
  const bool has_error = run != nullptr && !run->error.empty() && run->error != kErrorOfDeletedTask;
  return has_error ? &schedule->definition->task.queue : nullptr;
}

std::pair<ScheduleView*, ScheduleRun*> Tracker::Find(TaskId task) const {
  const auto found = schedules_.find(task);
  if (found == schedules_.end()) return {};
  return {found->second, &*std::ranges::find(found->second->runs, task, &ScheduleRun::task)};
}

void Tracker::SetState(ScheduleRun* run, State state) {
  uint32_t& count = unfinished_[run->task.block() % kBuckets];
  if (!IsFinishedRun(*run)) --count;
  run->state = state;
  if (!IsFinishedRun(*run)) ++count;
}

void Tracker::Track(ScheduleView* schedule, const ScheduleRun& run) {
  schedules_[run.task] = schedule;
  if (!IsFinishedRun(run)) ++unfinished_[run.task.block() % kBuckets];
}

void Tracker::Untrack(const ScheduleRun& run) {
  schedules_.erase(run.task);
  if (!IsFinishedRun(run)) --unfinished_[run.task.block() % kBuckets];
}

void Tracker::Trim(ScheduleView* schedule) {
  std::vector<ScheduleRun>& runs = schedule->runs;
  while (std::ranges::count_if(runs, IsFinishedRun) > kMaxRuns) {
    const auto oldest = std::ranges::find_if(runs, IsFinishedRun);
    Untrack(*oldest);
    runs.erase(oldest);
  }
  schedule->failures = SummarizeFailures(runs);
}

void Tracker::Changed(ScheduleView* schedule) {
  Trim(schedule);
  on_change_(*schedule);
}

}  // namespace penstock::broker::schedule_runs

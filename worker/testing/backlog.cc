#include "worker/testing/backlog.h"

#include <algorithm>
#include <cstdint>
#include <set>
#include <utility>

#include "common/status.h"
#include "fmt/format.h"

namespace penstock::test_support {
namespace {

constexpr int kListPageSize = 1'000;

// Changes whenever a task is enqueued, becomes due or ends.
absl::StatusOr<std::vector<uint64_t>> ReadCounters(Client& client) {
  ASSIGN_OR_RETURN(const std::vector<QueueInfo> queues, client.Queues().List());
  std::vector<uint64_t> counters;
  for (const QueueInfo& queue : queues) {
    counters.insert(counters.end(),
                    {queue.scheduled, queue.available, queue.running, queue.retryable, queue.enqueued_total,
                     queue.completed_total, queue.cancelled_total, queue.dead_total, queue.failed_total});
  }
  return counters;
}

std::string DescribeBusy(const TaskInfo& task) {
  return fmt::format("task {} of type {} is {}", task.id.ToString(), task.type, ToString(task.state));
}

// The reasons of one task, summarized.
struct TaskWait {
  bool settled = false;      // nothing happens until the clock advances or another task continues
  bool for_outside = false;  // for a signal or a fix, which the clock does not bring
  std::string missing_worker = {};
  absl::Time until = absl::InfiniteFuture();
};

TaskWait Summarize(const TaskExplanation& explanation, const std::set<TaskId>& unfinished) {
  using Code = WaitReason::Code;
  TaskWait wait;
  for (const WaitReason& reason : explanation.reasons) {
    wait.for_outside |= reason.code == Code::kSignal || reason.code == Code::kStopped;
    if (explanation.state == TaskState::kBlocked && !reason.tasks.empty()) {
      // The reason concerns a child, which has its own explanation.
      if (reason.code == Code::kChildren && !unfinished.contains(reason.tasks.front())) return {};
      wait.settled = true;
      continue;
    }
    switch (reason.code) {
      case Code::kNoWorker:
      case Code::kNoWorkerWithLabels:
      case Code::kNoWorkerWithRelease:
      case Code::kDeadLettered:
        if (explanation.state == TaskState::kAvailable) wait.missing_worker = reason.text;
        [[fallthrough]];
      case Code::kKeyHeld:
      case Code::kKeyTurn:
      case Code::kUniqueKeyHeld:
      case Code::kQueueFull:
        wait.settled = true;
        break;
      case Code::kNotDue:
      case Code::kQueuePaused:
      case Code::kThrottled:
      case Code::kCooling:
      case Code::kCircuitOpen:
      case Code::kSleep:
      case Code::kSignal:
      case Code::kStopped:
        wait.settled = true;
        wait.until = std::min(wait.until, reason.end_time.value_or(absl::InfiniteFuture()));
        break;
      default:
        break;
    }
  }
  return wait;
}

absl::StatusOr<Backlog> ExplainTasks(Client& client, absl::Time now, const std::vector<std::string>& external_types) {
  ASSIGN_OR_RETURN(std::vector<TaskInfo> tasks,
                   ListAllTasks(client, {.states = {TaskState::kScheduled, TaskState::kBlocked, TaskState::kAvailable,
                                                    TaskState::kRunning, TaskState::kRetryable}}));
  std::set<TaskId> unfinished;
  for (const TaskInfo& task : tasks) {
    if (task.state == TaskState::kRunning) return Backlog{.busy = DescribeBusy(task)};
    unfinished.insert(task.id);
  }
  // In this order, only the first delayed task needs an explanation.
  std::vector<const TaskInfo*> by_time;
  by_time.reserve(tasks.size());
  for (const TaskInfo& task : tasks) by_time.push_back(&task);
  std::ranges::sort(by_time, {}, &TaskInfo::run_time);
  Backlog backlog;
  for (const TaskInfo* next : by_time) {
    const TaskInfo& task = *next;
    const bool delayed = task.state == TaskState::kScheduled || task.state == TaskState::kRetryable;
    if (delayed && task.run_time >= backlog.next_due) continue;
    const absl::StatusOr<TaskExplanation> explanation = client.ExplainTask(task.id);
    if (!absl::IsNotFound(explanation.status())) RETURN_IF_ERROR(explanation.status());
    TaskWait wait = explanation.ok() ? Summarize(*explanation, unfinished) : TaskWait();
    if (!wait.settled || wait.until <= now) return Backlog{.busy = DescribeBusy(task)};
    if (std::find(external_types.begin(), external_types.end(), task.type) != external_types.end()) continue;
    if (backlog.unhandled.empty()) backlog.unhandled = std::move(wait.missing_worker);
    if (!wait.for_outside) backlog.next_due = std::min(backlog.next_due, wait.until);
    backlog.next_timer = std::min(backlog.next_timer, wait.until);
  }
  return backlog;
}

}  // namespace

absl::StatusOr<Backlog> ReadBacklog(Client& client, absl::Time now, const std::vector<std::string>& external_types) {
  ASSIGN_OR_RETURN(const std::vector<uint64_t> before, ReadCounters(client));
  ASSIGN_OR_RETURN(Backlog backlog, ExplainTasks(client, now, external_types));
  if (!backlog.busy.empty()) return backlog;
  ASSIGN_OR_RETURN(const std::vector<ScheduleInfo> schedules, client.Schedules().List());
  for (const ScheduleInfo& schedule : schedules) {
    if (schedule.next_times.empty()) continue;
    if (schedule.next_times.front() <= now) return Backlog{.busy = "schedule " + schedule.name + " is due"};
    backlog.next_timer = std::min(backlog.next_timer, schedule.next_times.front());
  }
  // The calls above do not share a snapshot, so they can miss a task that changes its state.
  ASSIGN_OR_RETURN(const std::vector<uint64_t> after, ReadCounters(client));
  if (after != before) return Backlog{.busy = "tasks are still being enqueued or run"};
  return backlog;
}

absl::StatusOr<std::vector<TaskInfo>> ListAllTasks(Client& client, TaskFilter filter) {
  ASSIGN_OR_RETURN(const std::vector<QueueInfo> queues, client.Queues().List());
  std::vector<TaskInfo> tasks;
  for (const QueueInfo& queue : queues) {
    filter.queue = queue.name;
    std::string token;
    do {
      ASSIGN_OR_RETURN(TaskPage page, client.ListTasks(filter, kListPageSize, token));
      for (TaskInfo& task : page.tasks) tasks.push_back(std::move(task));
      token = std::move(page.next_page_token);
    } while (!token.empty());
  }
  std::sort(tasks.begin(), tasks.end(), [](const TaskInfo& a, const TaskInfo& b) { return a.id < b.id; });
  return tasks;
}

}  // namespace penstock::test_support

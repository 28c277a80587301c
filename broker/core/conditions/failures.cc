#include "broker/core/conditions/failures.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace penstock::broker::conditions {
namespace {

constexpr size_t kFailedTasksKept = 8;
constexpr uint64_t kSuccessesThatEndWindow = 50;
// The counts of a window roll over once they cover both.
constexpr Span kCountsPeriod = kMinute;
constexpr uint64_t kCountsAttempts = 20;
constexpr Span kStreakStoreInterval = 10 * kSecond;

// The rule in docs/reference/findings.md.
constexpr uint64_t kFailingStreak = 3;
constexpr Span kFailingFor = 10 * kSecond;
constexpr uint64_t kFailingAttempts = 10;
constexpr double kFailingShare = 0.25;
// A run of successes ends the finding once the failure rate makes it less likely than this.
constexpr double kUnlikelyRun = 0.001;

FailureWindow& WindowOf(std::string_view type, Time now, std::vector<FailureWindow>* windows) {
  const auto found = std::ranges::find(*windows, type, &FailureWindow::type);
  if (found != windows->end()) return *found;
  if (windows->size() == kWindowsMax) {
    // The window of the queue has the latest failure, so it stays.
    windows->erase(std::ranges::min_element(
        *windows, {}, [](const FailureWindow& window) { return std::pair(window.type.empty(), window.last_failure); }));
  }
  return windows->emplace_back(FailureWindow{.type = std::string(type), .first_failure = now, .current_start = now});
}

// Returns whether the queue's record must be written.
bool AddFailure(TaskId task, Time now, FailureWindow* window) {
  if (now - window->current_start >= kCountsPeriod && window->current.attempts >= kCountsAttempts) {
    window->previous = std::exchange(window->current, {});
    window->current_start = now;
  }
  window->current.attempts += std::exchange(window->successes, 0) + 1;
  ++window->current.failed;
  window->last_failure = now;
  if (window->streak++ == 0) window->streak_start = now;
  std::erase(window->tasks, task);
  if (window->tasks.size() == kFailedTasksKept) window->tasks.erase(window->tasks.begin());
  window->tasks.push_back(task);
  if (window->streak < kFailingStreak || now < window->next_store) return false;
  window->is_stored = true;
  window->next_store = now + kStreakStoreInterval;
  return true;
}

}  // namespace

void NoteFailure(CoreContext& context, QueueState* queue, TypeId type, TaskId task) {
  const Time now = context.now.wall;
  std::vector<FailureWindow>* windows = &queue->recent.failures;
  const bool stores_queue = AddFailure(task, now, &WindowOf("", now, windows));
  const bool stores_type = AddFailure(task, now, &WindowOf(context.state.TypeName(type), now, windows));
  if (stores_queue || stores_type) PutQueueRecord(context, *queue);
}

void NoteSuccess(CoreContext& context, QueueState* queue, TypeId type) {
  const std::string_view name = context.state.TypeName(type);
  bool was_stored = false;
  bool has_ended = false;
  for (FailureWindow& window : queue->recent.failures) {
    if (!window.type.empty() && window.type != name) continue;
    window.streak = 0;
    was_stored |= std::exchange(window.is_stored, false);
    has_ended |= ++window.successes == kSuccessesThatEndWindow;
  }
  if (has_ended) {
    std::erase_if(queue->recent.failures,
                  [](const FailureWindow& window) { return window.successes == kSuccessesThatEndWindow; });
  }
  if (was_stored) PutQueueRecord(context, *queue);
}

FailureWindow::Counts Evaluate(const FailureWindow& window, Time now) {
  const FailureWindow::Counts recent = {window.previous.attempts + window.current.attempts,
                                        window.previous.failed + window.current.failed};
  if (window.streak >= kFailingStreak && now - window.streak_start >= kFailingFor) {
    return {window.streak, window.streak};
  }
  if (recent.failed < kFailingAttempts || now - window.first_failure < kFailingFor) return {};
  const uint64_t attempts = recent.attempts + window.successes;
  if (static_cast<double>(recent.failed) <= kFailingShare * static_cast<double>(attempts)) return {};
  // Laplace's rule of succession.
  const double chance =
      static_cast<double>(recent.attempts - recent.failed + 1) / static_cast<double>(recent.attempts + 2);
  if (std::pow(chance, static_cast<double>(window.successes)) < kUnlikelyRun) return {};
  return {attempts, recent.failed};
}

void WriteFailures(const QueueState& queue, records::QueueRecord* record) {
  for (const FailureWindow& window : queue.recent.failures) {
    if (!window.is_stored) continue;
    records::QueueRecord::FailureStreak& streak = *record->add_failure_streaks();
    streak.set_type(window.type);
    streak.set_failures(window.streak);
    streak.set_start_time(window.streak_start);
    streak.set_last_time(window.last_failure);
    for (const TaskId task : window.tasks) streak.add_tasks(task.value());
  }
}

void ReadFailures(const records::QueueRecord& record, QueueState* queue) {
  for (const records::QueueRecord::FailureStreak& streak : record.failure_streaks()) {
    FailureWindow& window = WindowOf(streak.type(), streak.start_time(), &queue->recent.failures);
    window.last_failure = streak.last_time();
    window.streak = streak.failures();
    window.streak_start = streak.start_time();
    window.is_stored = true;
    for (const uint64_t task : streak.tasks()) {
      if (window.tasks.size() < kFailedTasksKept) window.tasks.emplace_back(task);
    }
  }
}

}  // namespace penstock::broker::conditions

#ifndef PENSTOCK_BROKER_CORE_SCHEDULE_RUNS_TRACKER_H_
#define PENSTOCK_BROKER_CORE_SCHEDULE_RUNS_TRACKER_H_

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/btree_map.h"
#include "broker/core/command.h"
#include "broker/model/schedule.h"

namespace penstock::broker::schedule_runs {

// Keeps ScheduleView::runs and ::failures current as the tasks of schedules progress. See README.md.
class Tracker {
 public:
  // Called when an event of a task has changed a schedule, which must then be stored.
  void set_on_change(std::function<void(const ScheduleView&)> on_change) { on_change_ = std::move(on_change); }

  // --- changes of a schedule; the caller stores it ---
  // The schedule must keep its address until Remove.
  void Restore(ScheduleView* schedule);
  void Remove(const ScheduleView& schedule);
  void AddRun(ScheduleView* schedule, TaskId task, Time tick);
  static void ResolveFailures(ScheduleView* schedule);
  // The readers of its new queue must not see errors from the old one.
  static void HideErrors(ScheduleView* schedule);

  // --- events of any task ---
  void AttemptFailed(TaskId task, std::string_view queue, const ErrorText& error) {
    if (MayBeUnfinished(task)) RecordFailure(task, queue, error);
  }
  void Waits(TaskId task, State state) {
    if (MayBeUnfinished(task)) RecordState(task, state, DeadReason::kNone);
  }
  // Without a state, the task was purged.
  void Ended(TaskId task, const std::optional<State>& state, DeadReason reason) {
    if (MayBeUnfinished(task)) state ? RecordState(task, *state, reason) : Deleted(task);
  }
  void Redriven(TaskId task);
  void Deleted(TaskId task);
  void QueueDeleted(std::string_view queue);

  // The queue of the schedule that still shows an error of this task, or null.
  const std::string* FindQueueOfError(TaskId task) const;

 private:
  static constexpr size_t kBuckets = 4'096;

  bool MayBeUnfinished(TaskId task) const { return unfinished_[task.block() % kBuckets] != 0; }
  void RecordFailure(TaskId task, std::string_view queue, const ErrorText& error);
  void RecordState(TaskId task, State state, DeadReason reason);
  // Both are null unless the task is a run.
  std::pair<ScheduleView*, ScheduleRun*> Find(TaskId task) const;
  void SetState(ScheduleRun* run, State state);
  void Track(ScheduleView* schedule, const ScheduleRun& run);
  void Untrack(const ScheduleRun& run);
  // Drops the runs beyond the limits, and derives the failures.
  void Trim(ScheduleView* schedule);
  void Changed(ScheduleView* schedule);

  std::function<void(const ScheduleView&)> on_change_;
  absl::btree_map<TaskId, ScheduleView*> schedules_;
  // Counts the unfinished runs by block, so that other tasks need no lookup.
  std::array<uint32_t, kBuckets> unfinished_ = {};
};

}  // namespace penstock::broker::schedule_runs

#endif  // PENSTOCK_BROKER_CORE_SCHEDULE_RUNS_TRACKER_H_

#ifndef PENSTOCK_BROKER_CORE_ADMIN_SCHEDULES_H_
#define PENSTOCK_BROKER_CORE_ADMIN_SCHEDULES_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/enqueuer.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tenancy/shared_limit.h"
#include "broker/model/schedule.h"
#include "common/ticks.h"

namespace penstock::broker {

// Makes a task at each tick of each schedule: exactly one a tick, whatever crashes, because the task and the time of
// the next tick are in one commit. That time only grows, so a clock that goes back repeats nothing. Ticks are made in
// their order, those of all schedules together; a step passes a bounded number of them. A schedule that is not due
// costs a step nothing. Schedules are read at the start, from records of their own, not from deltas.
class Schedules {
 public:
  using CancelTask = std::function<void(TaskId task, const std::string& reason)>;

  // `cancel` ends a task that waits, and asks one that runs to end.
  Schedules(CoreContext& context, Enqueuer& enqueuer, Lifecycle& lifecycle, CancelTask cancel)
      : context_(context), enqueuer_(enqueuer), lifecycle_(lifecycle), cancel_(std::move(cancel)) {
    context.schedule_runs.set_on_change([this](const ScheduleView& view) { PutProgress(*Find(view.name)); });
  }

  // After a recovery of everything else.
  absl::Status Restore(const StoreReader& store);

  void Apply(const ScheduleCommand& command);
  void Answer(const ListSchedulesCommand& command);

  // The unpaused schedules that are failing or suspended, sorted by name and without their runs.
  std::vector<ScheduleView> Troubled() const;

  size_t size() const { return schedules_.size(); }
  void ForEach(absl::FunctionRef<void(const ScheduleView&)> visit) const;
  // Whether its last task waits or runs.
  bool HasUnfinishedTask(const ScheduleView& view);
  // Notes that a connected worker declares the schedule, which ends a suspension. REQUIRES: the schedule exists.
  void Declare(std::string_view name, SessionNumber worker);
  // Sets ScheduleView::declared_by of every schedule.
  void SetDeclaredBy(absl::FunctionRef<std::string_view(const ScheduleView&)> worker_of);
  // REQUIRES: the schedule exists.
  void Suspend(std::string_view name);

  // False: there is more to do at this moment. Before anything looks at lanes.
  bool Tick() { return NextTick() > context_.WallNow() || PassTicks(); }
  // When Tick next has work, or kNever.
  Time next_due() const { return NextTick() == kNever ? kNever : NextTick() - context_.clock.offset; }
  // Wall time is another by `by`. Ticks are moments on the wall: those that were leapt over are caught up with as after
  // an absence; where the clock went back they go on from there, but for the last one that made a task, which is not
  // made again. An interval that was given no start counts elapsed time: its ticks move along.
  void OnClockSet(Span by);

 private:
  struct Schedule {
    ScheduleView view;
    // Absent: its time zone is not known here any more. Then it waits, its next tick as stored.
    std::optional<Ticks> ticks;
    // What a later version stored of it; see IfNewer (storage/records.h).
    std::string newer_record;
    std::string newer_progress;
    uint64_t fingerprint = 0;
    Time retry_time = 0;  // of the next tick, which found its queue full or draining; 0: it has not been tried
    Time first_try = 0;   // of that tick, on the elapsed clock

    Time due() const { return retry_time != 0 ? retry_time : view.next; }
  };

  absl::Status Change(const ScheduleCommand& command, ScheduleReply* reply);
  absl::StatusOr<Schedule*> Create(const ScheduleCommand& command);
  absl::Status Update(const ScheduleChange& change, Schedule* schedule);
  absl::StatusOr<TaskId> RunNow(Schedule* schedule, uint64_t request);
  // A copy for a reply, in which running tasks have that state.
  ScheduleView Show(const ScheduleView& view);

  bool PassTicks();
  // Passes its next tick, with those before `now` that need no task of their own. Returns the ticks looked at.
  int PassTick(Schedule* schedule);
  // The tick's task, unless the overlap policy says no. False: it is to be retried, which requires `may_retry`.
  bool Fire(Schedule* schedule, Time tick, bool may_retry);
  // AlreadyExists: the task before it is not finished, or its unique key is taken. Otherwise as the enqueue says.
  absl::StatusOr<TaskId> MakeTask(Schedule* schedule, Time tick);

  // Of the schedule's twins, the one that made a task last, or null. Twins have the same fingerprint, and a worker has
  // declared at least one of them. Schedules that one worker declares together are deliberate, and no twins.
  const ScheduleView* FindTwin(const ScheduleView& view, uint64_t fingerprint) const;
  // Whether the twin has made the task of this tick.
  bool CoversTick(const ScheduleView& twin, Time tick) const;
  // Continues with the next future tick, unless the schedule is still stopped.
  void Restart(Schedule* schedule);

  Schedule* Find(std::string_view name);
  // Of all schedules.
  Time NextTick() const { return due_.empty() ? kNever : due_.begin()->first; }
  // The first tick after `after`.
  static Time NextTick(const Schedule& schedule, Time after);
  // Its next tick is another one from now on. REQUIRES: it stands in due_ as `view` says.
  void SetNext(Schedule* schedule, Time next, Time retry_time = 0);
  void PutDefinition(const Schedule& schedule);
  void PutProgress(const Schedule& schedule);
  void UpdateSuspects(const ScheduleView& view);

  CoreContext& context_;
  Enqueuer& enqueuer_;
  Lifecycle& lifecycle_;
  const CancelTask cancel_;

  absl::btree_map<std::string, std::unique_ptr<Schedule>, std::less<>> schedules_;
  // Those that have a next tick, by Schedule::due and their name.
  absl::btree_set<std::pair<Time, std::string_view>> due_;
  absl::btree_map<std::pair<uint64_t, std::string_view>, const ScheduleView*> by_fingerprint_;  // and name
  // What Troubled has to look at.
  absl::btree_map<std::string_view, const ScheduleView*> suspects_;
  size_t bytes_ = 0;  // of all tasks held
  tenancy::SharedLimit count_limit_{context_, context_.options.max_schedules};
  tenancy::SharedLimit byte_limit_{context_, context_.options.max_schedule_bytes};
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_SCHEDULES_H_

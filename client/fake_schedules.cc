#include "client/fake_schedules.h"

#include "client/messages.h"
#include "common/clock.h"
#include "common/cron.h"
#include "common/names.h"
#include "common/schedule_update.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/ticks.h"
#include "google/protobuf/util/message_differencer.h"

namespace penstock {
namespace {

constexpr int kNextTimes = 5;

// As FakeSchedules::Preview, with the times' place in the message of an error.
absl::StatusOr<std::vector<absl::Time>> TicksOf(const std::string& field, const ScheduleTimes& times, int count) {
  v1::ScheduleTimes checked;  // refuses what the real client would
  RETURN_IF_ERROR(FillTimes(times, &checked));
  const absl::Time now = WallNow();
  if (times.cron.empty()) {
    if (times.interval < absl::Seconds(1) || times.interval > absl::Hours(24 * 365)) {
      return InvalidField(field + ".interval", "must be 1 s to 365 days");
    }
  } else if (const auto cron = Cron::Parse(times.cron); !cron.ok()) {
    return InvalidField(field + ".cron", ToStd(cron.status().message()));
  }
  const auto made = Ticks::Make({.cron = times.cron,
                                 .time_zone = times.time_zone,
                                 .interval = times.interval,
                                 .anchor = times.start_time.value_or(now),
                                 .start = times.start_time.value_or(absl::InfinitePast()),
                                 .end = times.end_time.value_or(absl::InfiniteFuture())});
  if (!made.ok()) return InvalidField(field + ".time_zone", ToStd(made.status().message()));
  std::vector<absl::Time> ticks;
  for (auto next = made->Next(now); next && ticks.size() < static_cast<size_t>(count); next = made->Next(*next)) {
    ticks.push_back(*next);
  }
  if (ticks.empty()) return InvalidField(field + ".end_time", "is before the first scheduled run");
  return ticks;
}

// As the broker: a task that runs keeps its unique key until it has ended.
absl::Status CheckOverlap(const std::string& field, const ScheduleInfo& info) {
  if (info.overlap != Overlap::kCancelPrevious || info.task.options.unique_key.empty()) return absl::OkStatus();
  return InvalidField(field, "cannot be kCancelPrevious while the task has a unique key; omit unique_key");
}

}  // namespace

absl::StatusOr<ScheduleInfo*> FakeSchedules::FindLocked(const std::string& name) {
  auto found = schedules_.find(name);
  if (found == schedules_.end()) return absl::NotFoundError("schedule " + name + " not found");
  return &found->second;
}

absl::StatusOr<ScheduleInfo> FakeSchedules::Create(NewSchedule schedule) {
  if (const std::string problem = ProblemOfName(schedule.name); !problem.empty()) {
    return InvalidField("schedule.name", problem);
  }
  if (schedule.catch_up == CatchUp()) schedule.catch_up = CatchUp::kOne;
  if (schedule.overlap == Overlap()) schedule.overlap = Overlap::kAllow;
  ASSIGN_OR_RETURN(const v1::CreateScheduleRequest request, ToRequest(std::move(schedule)));
  ScheduleInfo info = ToScheduleInfo(request.schedule());
  ASSIGN_OR_RETURN(info.next_times, TicksOf("schedule.times", info.times, kNextTimes));
  if (info.paused) info.next_times.clear();
  RETURN_IF_ERROR(CheckOverlap("schedule.overlap", info));
  MutexLock lock(mu_);
  const auto [made, added] = schedules_.try_emplace(info.name, info);
  if (!added) return absl::AlreadyExistsError("schedule " + info.name + " already exists");
  return made->second;
}

absl::StatusOr<ScheduleInfo> FakeSchedules::Update(const std::string& name, ScheduleChange change) {
  ASSIGN_OR_RETURN(const v1::UpdateScheduleRequest request, ToRequest(name, change));
  RETURN_IF_ERROR(schedule_update::CheckMask(request.update_mask()));
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(ScheduleInfo * kept, FindLocked(name));
  ScheduleInfo info = *kept;
  ASSIGN_OR_RETURN(const v1::CreateScheduleRequest stored,
                   ToRequest(NewSchedule{.name = name, .times = info.times, .task = info.task}));
  const v1::UpdateScheduleRequest merged = schedule_update::Merge(request, stored.schedule());
  v1::Schedule updated = stored.schedule();
  if (merged.has_times()) *updated.mutable_times() = merged.times();
  if (merged.has_task()) *updated.mutable_task() = merged.task();
  ScheduleInfo parts = ToScheduleInfo(updated);
  if (!google::protobuf::util::MessageDifferencer::Equals(updated.times(), stored.schedule().times())) {
    ASSIGN_OR_RETURN(const std::vector<absl::Time> next_times, TicksOf("times", parts.times, kNextTimes));
    if (!info.paused) info.next_times = next_times;
  }
  info.times = std::move(parts.times);
  info.task = std::move(parts.task);
  const auto set = [](auto& to, auto* out) {
    if (to) *out = *std::move(to);
  };
  set(change.start_within, &info.start_within);
  set(change.catch_up, &info.catch_up);
  set(change.overlap, &info.overlap);
  set(change.note, &info.note);
  RETURN_IF_ERROR(CheckOverlap("overlap", info));
  return *kept = std::move(info);
}

absl::StatusOr<ScheduleInfo> FakeSchedules::Get(const std::string& name) {
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(const ScheduleInfo* kept, FindLocked(name));
  return *kept;
}

absl::StatusOr<std::vector<ScheduleInfo>> FakeSchedules::List() {
  MutexLock lock(mu_);
  std::vector<ScheduleInfo> all;
  for (const auto& [name, kept] : schedules_) {
    ScheduleInfo& info = all.emplace_back(kept);
    info.task.payload.clear();
    info.task.options.headers.clear();
    if (info.next_times.size() > 1) info.next_times.resize(1);
  }
  return all;
}

absl::Status FakeSchedules::Delete(const std::string& name) {
  MutexLock lock(mu_);
  RETURN_IF_ERROR(FindLocked(name).status());
  schedules_.erase(name);
  return absl::OkStatus();
}

absl::StatusOr<ScheduleInfo> FakeSchedules::SetPaused(const std::string& name, bool paused) {
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(ScheduleInfo * kept, FindLocked(name));
  kept->paused = paused;
  kept->next_times.clear();
  // Without a tick left it has ended.
  if (!paused) kept->next_times = TicksOf("times", kept->times, kNextTimes).value_or(std::vector<absl::Time>());
  return *kept;
}

absl::StatusOr<ScheduleInfo> FakeSchedules::Pause(const std::string& name) { return SetPaused(name, true); }

absl::StatusOr<ScheduleInfo> FakeSchedules::Resume(const std::string& name) { return SetPaused(name, false); }

absl::StatusOr<TaskId> FakeSchedules::RunNow(const std::string& name) {
  NewTask task;
  {
    MutexLock lock(mu_);
    ASSIGN_OR_RETURN(const ScheduleInfo* kept, FindLocked(name));
    task = kept->task;
  }
  task.options.headers[kScheduleHeader] = name;
  const absl::Time now = WallNow();
  task.options.headers[kTickHeader] = absl::FormatTime("%Y-%m-%dT%H:%M:%E*SZ", now, absl::UTCTimeZone());
  ASSIGN_OR_RETURN(const TaskId id, enqueue_(std::move(task)));
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(ScheduleInfo * kept, FindLocked(name));
  kept->last_task = id;
  kept->last_tick_time = now;
  ++kept->fired_total;
  return id;
}

absl::StatusOr<std::vector<absl::Time>> FakeSchedules::Preview(const ScheduleTimes& times, int count) {
  if (count < 1 || count > 100) return InvalidField("count", "must be 1 to 100");
  return TicksOf("times", times, count);
}

}  // namespace penstock

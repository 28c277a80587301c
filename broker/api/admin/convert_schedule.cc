#include "broker/api/admin/convert_schedule.h"

#include <memory>
#include <optional>
#include <ranges>
#include <string>
#include <utility>

#include "broker/api/fields.h"
#include "broker/api/workflows/lint.h"
#include "broker/api/workflows/specs.h"
#include "common/cron.h"
#include "common/schedule_update.h"
#include "common/status.h"
#include "common/text.h"
#include "common/ticks.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr int kNextTimes = 5;
constexpr int kRunsInList = 5;

struct CheckedTimes {
  ScheduleTimes times;
  Ticks ticks;  // as if the schedule were made now
};

bool AreSameTimes(ScheduleTimes a, ScheduleTimes b) {
  for (ScheduleTimes* times : {&a, &b}) {
    if (times->time_zone == "UTC") times->time_zone.clear();
  }
  return a == b;
}

// Times that equal `stored` are accepted even if they have ended.
absl::StatusOr<CheckedTimes> ToTimes(const FieldPath& at, const v1::ScheduleTimes& request, const ApiLimits& limits,
                                     Time now, const ScheduleTimes* stored = nullptr) {
  ScheduleTimes times;
  switch (request.when_case()) {
    case v1::ScheduleTimes::kCron: {
      const auto cron = Cron::Parse(request.cron());
      if (!cron.ok()) return BadField(FieldPath(at, "cron"), ToStd(cron.status().message()));
      times.cron = request.cron();
      times.time_zone = request.time_zone();
      if (times.time_zone.empty()) break;
      const auto zone = FindTimeZone(times.time_zone);
      if (!zone.ok()) return BadField(FieldPath(at, "time_zone"), ToStd(zone.status().message()));
      break;
    }
    case v1::ScheduleTimes::kInterval: {
      ASSIGN_OR_RETURN(times.interval, CheckSpan(FieldPath(at, "interval"), request.interval(), limits.interval_min,
                                                 limits.postpone_max));
      if (!request.time_zone().empty()) {
        return BadField(FieldPath(at, "time_zone"), "requires cron; intervals do not depend on a time zone");
      }
      break;
    }
    case v1::ScheduleTimes::WHEN_NOT_SET:
      return BadField(at, "requires cron or interval");
  }
  if (request.has_start_time()) {
    const FieldPath field(at, "start_time");
    ASSIGN_OR_RETURN(times.start, CheckTime(field, request.start_time()));
    if (times.start <= 0) return BadField(field, "must be after 1970-01-01T00:00:00Z");
    if (times.start > now + limits.start_max) return BadField(field, "is more than 100 years in the future");
  }
  if (request.has_end_time()) {
    const FieldPath field(at, "end_time");
    ASSIGN_OR_RETURN(times.end, CheckTime(field, request.end_time()));
    if (times.end <= times.start) return BadField(field, "must be after start_time, or 1970-01-01T00:00:00Z");
  }
  const bool is_stored = stored != nullptr && AreSameTimes(times, *stored);
  if (is_stored) times = *stored;
  if (!is_stored && times.end <= now) {
    return BadField(FieldPath(at, "end_time"), "is in the past; use a future time, or remove the end time");
  }
  ASSIGN_OR_RETURN(Ticks ticks, Ticks::Make(ToTickSpec(times, times.start != 0 ? times.start : now)));
  if (!is_stored && !ticks.Next(ToTime(now))) {
    if (!request.has_end_time()) return BadField(FieldPath(at, "cron"), "never fires after start_time");
    return BadField(FieldPath(at, "end_time"), "is before the first run; use a later time, or remove the end time");
  }
  return CheckedTimes{std::move(times), std::move(ticks)};
}

absl::StatusOr<ScheduledTask> ToScheduledTask(const FieldPath& at, const v1::TaskSpec& spec, const ApiLimits& limits,
                                              Time now) {
  if (spec.has_run_time())
    return BadField(FieldPath(at, "run_time"), "must be omitted: the schedule determines when tasks run");
  if (spec.has_delay())
    return BadField(FieldPath(at, "delay"), "must be omitted: the schedule determines when tasks run");
  if (spec.has_expire_time()) {
    return BadField(FieldPath(at, "expire_time"),
                    "must be omitted; use start_within to limit how long a task may wait");
  }
  if (spec.has_start_within()) {
    return BadField(FieldPath(at, "start_within"), "must be omitted; set start_within on the schedule instead");
  }
  if (spec.has_cache())
    return BadField(FieldPath(at, "cache"), "must be omitted: every tick of a schedule runs its task");
  ASSIGN_OR_RETURN(const Sized<EnqueueCommand> sized, ToTasks(at, spec, limits, now));
  const NewTask& checked = sized.command.tasks.front();
  if (checked.has_files) {
    return BadField(FieldPath(at, "files"), "must be omitted, also in steps: a schedule cannot hold files");
  }
  ScheduledTask task;
  task.terms() = checked;
  task.queue = checked.queue;
  task.type = checked.type;
  task.priority = checked.priority;
  task.key = checked.key;
  task.group = checked.group;
  task.labels = checked.labels;
  task.unique_key = checked.unique_key;
  task.unique_conflict = checked.unique_conflict;
  task.spec = checked.spec;
  return task;
}

// What a new schedule and a changed one have in common. `parent`: where the fields stand; null: in the request itself.
template <class Request>
absl::Status ReadPolicies(const FieldPath* parent, const Request& request, const ApiLimits& limits,
                          ScheduleChange* change) {
  const auto at = [parent](std::string_view name) { return FieldPath(parent, name); };
  RETURN_IF_ERROR(ReadSpan(at("start_within"), request.has_start_within(), request.start_within(), 0,
                           limits.postpone_max, &change->start_within));
  if (change->start_within && *change->start_within != 0 && *change->start_within < kMilli) {
    return BadField(at("start_within"), "must be at least 1 ms, or 0 for none");
  }
  RETURN_IF_ERROR(CheckEnum(at("catch_up"), v1::CatchUp_IsValid, request.catch_up(),
                            "not a valid catch-up policy; expected none, one or all"));
  if (request.catch_up() != v1::CATCH_UP_UNSPECIFIED) change->catch_up = static_cast<CatchUp>(request.catch_up());
  RETURN_IF_ERROR(CheckEnum(at("overlap"), v1::Overlap_IsValid, request.overlap(),
                            "not a valid overlap policy; expected allow, skip or cancel previous"));
  if (request.overlap() != v1::OVERLAP_UNSPECIFIED) change->overlap = static_cast<Overlap>(request.overlap());
  RETURN_IF_ERROR(CheckSize(at("note"), request.note(), 0, limits.text));
  return absl::OkStatus();
}

// Those after the next.
void AddNextTimes(const ScheduleView& schedule, v1::Schedule* out) {
  const auto ticks = Ticks::Make(ToTickSpec(schedule.definition->times, schedule.anchor));
  if (!ticks.ok()) return;
  auto next = ticks->Next(ToTime(schedule.next));
  for (; next && out->next_times_size() < kNextTimes; next = ticks->Next(*next)) {
    SetTimestamp(ToMicros(*next), out->add_next_times());
  }
}

Sized<ScheduleCommand> Finish(ScheduleVerb verb, const std::string& name, ScheduleChange change) {
  Sized<ScheduleCommand> sized;
  sized.command.verb = verb;
  sized.command.name = name;
  sized.bytes = sizeof(ScheduleCommand) + sizeof(ScheduleChange) + (change.task ? change.task->bytes() : 0) +
                (change.note ? change.note->size() : 0);
  sized.command.change = std::make_shared<const ScheduleChange>(std::move(change));
  return sized;
}

absl::StatusOr<Sized<ScheduleCommand>> ToScheduleUpdate(const v1::UpdateScheduleRequest& request,
                                                        const ScheduleTimes* stored, ScheduleChange change,
                                                        const ApiLimits& limits, Time now) {
  RETURN_IF_ERROR(CheckQualifiedName(FieldPath("name"), request.name(), limits.name));
  if (request.has_times()) {
    ASSIGN_OR_RETURN(CheckedTimes checked, ToTimes(FieldPath("times"), request.times(), limits, now, stored));
    change.times = std::move(checked.times);
  }
  if (request.has_task()) {
    ASSIGN_OR_RETURN(change.task, ToScheduledTask(FieldPath("task"), request.task(), limits, now));
  }
  RETURN_IF_ERROR(ReadPolicies(nullptr, request, limits, &change));
  if (request.has_note()) change.note = request.note();
  change.is_declaration = change.merged_with == nullptr && change.times && change.task && change.start_within &&
                          change.catch_up && change.overlap;
  return Finish(ScheduleVerb::kUpdate, request.name(), std::move(change));
}

}  // namespace

absl::StatusOr<Sized<ScheduleCommand>> ToCommand(const v1::CreateScheduleRequest& request, const ApiLimits& limits,
                                                 Time now) {
  const FieldPath at("schedule");
  const v1::Schedule& schedule = request.schedule();
  RETURN_IF_ERROR(CheckNewQualifiedName(FieldPath(at, "name"), schedule.name(), schedule.task().queue(), limits.name));
  ScheduleChange change;
  ASSIGN_OR_RETURN(CheckedTimes checked, ToTimes(FieldPath(at, "times"), schedule.times(), limits, now));
  change.times = std::move(checked.times);
  ASSIGN_OR_RETURN(change.task, ToScheduledTask(FieldPath(at, "task"), schedule.task(), limits, now));
  RETURN_IF_ERROR(workflows::LintGraph(FieldPath(at, "task"), schedule.task()));
  RETURN_IF_ERROR(ReadPolicies(&at, schedule, limits, &change));
  change.note = schedule.note();
  change.paused = schedule.paused();
  return Finish(ScheduleVerb::kCreate, schedule.name(), std::move(change));
}

absl::StatusOr<Sized<ScheduleCommand>> ToCommand(const v1::UpdateScheduleRequest& request, const ApiLimits& limits,
                                                 Time now) {
  return ToScheduleUpdate(request, nullptr, ScheduleChange(), limits, now);
}

UpdateOfStoredSchedule MergeUpdate(const v1::UpdateScheduleRequest& request, const ScheduleView& stored) {
  v1::Schedule schedule;
  ToProto(stored, ScheduleDetail::kAll, &schedule);
  schedule.mutable_times()->set_time_zone(stored.definition->times.time_zone);  // without the default
  return {schedule_update::Merge(request, schedule), stored.definition, !request.update_mask().paths().empty()};
}

absl::StatusOr<Sized<ScheduleCommand>> ToCommand(const UpdateOfStoredSchedule& update, const ApiLimits& limits,
                                                 Time now) {
  ScheduleChange change;
  if (update.is_merged) change.merged_with = update.stored;
  return ToScheduleUpdate(update.request, &update.stored->times, std::move(change), limits, now);
}

absl::StatusOr<ScheduleCommand> ToCommand(const v1::RunScheduleNowRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(ScheduleCommand command, ToNamedCommand<ScheduleCommand>(ScheduleVerb::kRunNow, request, limits));
  ASSIGN_OR_RETURN(const RequestId id, CallId(request.request_id(), limits));
  command.request = id.low;
  return command;
}

absl::StatusOr<std::vector<Time>> PreviewTicks(const v1::PreviewScheduleRequest& request, const ApiLimits& limits,
                                               Time now) {
  uint32_t count = limits.previewed_ticks_default;
  if (request.count() != 0) {
    RETURN_IF_ERROR(CheckNumber(FieldPath("count"), request.count(), 1, limits.previewed_ticks));
    count = static_cast<uint32_t>(request.count());
  }
  Time after = now;
  if (request.has_after_time()) {
    const FieldPath field("after_time");
    ASSIGN_OR_RETURN(after, CheckTime(field, request.after_time()));
    if (after < 0 || after > now + limits.start_max)
      return BadField(field, "must be between 1970 and 100 years from now");
  }
  ASSIGN_OR_RETURN(const CheckedTimes checked, ToTimes(FieldPath("times"), request.times(), limits, now));
  std::vector<Time> ticks;
  for (auto next = checked.ticks.Next(ToTime(after)); next && ticks.size() < count; next = checked.ticks.Next(*next)) {
    ticks.push_back(ToMicros(*next));
  }
  return ticks;
}

void ToProto(const ScheduleView& schedule, ScheduleDetail detail, v1::Schedule* out) {
  const ScheduleDefinition& definition = *schedule.definition;
  out->set_name(schedule.name);
  const ScheduleTimes& times = definition.times;
  if (times.cron.empty()) {
    SetDuration(times.interval, out->mutable_times()->mutable_interval());
  } else {
    out->mutable_times()->set_cron(times.cron);
    out->mutable_times()->set_time_zone(times.time_zone.empty() ? "UTC" : times.time_zone);
  }
  if (times.start != 0) SetTimestamp(times.start, out->mutable_times()->mutable_start_time());
  if (times.end != kNever) SetTimestamp(times.end, out->mutable_times()->mutable_end_time());
  out->mutable_task()->ParseFromString(definition.task.spec);
  if (detail == ScheduleDetail::kInList) {
    workflows::DropSteps(out->mutable_task());
    out->mutable_task()->clear_payload();
    out->mutable_task()->clear_headers();
  }
  if (definition.start_within > 0) SetDuration(definition.start_within, out->mutable_start_within());
  out->set_catch_up(static_cast<v1::CatchUp>(definition.catch_up));
  out->set_overlap(static_cast<v1::Overlap>(definition.overlap));
  out->set_note(definition.note);
  out->set_paused(schedule.paused);
  out->set_suspended(schedule.suspended);
  SetTimestamp(schedule.create_time, out->mutable_create_time());
  SetTimestamp(schedule.update_time, out->mutable_update_time());
  if (schedule.next != kNever) {
    SetTimestamp(schedule.next, out->add_next_times());
    if (detail == ScheduleDetail::kAll) AddNextTimes(schedule, out);
  }
  if (schedule.last_tick != 0) SetTimestamp(schedule.last_tick, out->mutable_last_tick_time());
  if (!schedule.last_task.empty()) out->set_last_task_id(schedule.last_task.ToString());
  out->set_fired_total(schedule.fired_total);
  out->set_skipped_total(schedule.skipped_total);
  out->set_missed_total(schedule.missed_total);
  out->set_failed_total(schedule.failed_total);
  out->set_error(schedule.error);
  if (schedule.error_time != 0) SetTimestamp(schedule.error_time, out->mutable_error_time());
  out->set_declared_by(schedule.declared_by);
  out->set_failed_runs(schedule.failures.count);
  out->set_last_run_error(schedule.failures.error);
  for (const ScheduleRun& run : std::views::reverse(schedule.runs)) {
    if (detail == ScheduleDetail::kInList && out->runs_size() == kRunsInList) break;
    v1::ScheduleRun* shown = out->add_runs();
    shown->set_task_id(run.task.ToString());
    SetTimestamp(run.tick, shown->mutable_tick_time());
    shown->set_state(static_cast<v1::TaskState>(run.state));
    shown->set_failed_attempts(run.failed_attempts);
    shown->set_error(run.error);
  }
}

}  // namespace penstock::broker

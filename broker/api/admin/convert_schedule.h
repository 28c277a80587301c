#ifndef PENSTOCK_BROKER_API_ADMIN_CONVERT_SCHEDULE_H_
#define PENSTOCK_BROKER_API_ADMIN_CONVERT_SCHEDULE_H_

// Schedules in the core's words and back: ScheduleService.

#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "broker/api/tasks/convert.h"
#include "broker/core/command.h"
#include "broker/core/effects.h"
#include "penstock/v1/schedule_service.pb.h"

namespace penstock::broker {

// `now` is wall time: times without a tick after it are refused.
absl::StatusOr<Sized<ScheduleCommand>> ToCommand(const v1::CreateScheduleRequest& request, const ApiLimits& limits,
                                                 Time now);
absl::StatusOr<Sized<ScheduleCommand>> ToCommand(const v1::UpdateScheduleRequest& request, const ApiLimits& limits,
                                                 Time now);
// An update without a mask, and the definition that the schedule had just before.
struct UpdateOfStoredSchedule {
  v1::UpdateScheduleRequest request;
  std::shared_ptr<const ScheduleDefinition> stored;
  bool is_merged = false;  // the request contains parts of `stored`
};
// Applies the request's mask, which must be valid.
UpdateOfStoredSchedule MergeUpdate(const v1::UpdateScheduleRequest& request, const ScheduleView& stored);
absl::StatusOr<Sized<ScheduleCommand>> ToCommand(const UpdateOfStoredSchedule& update, const ApiLimits& limits,
                                                 Time now);
inline auto ToCommand(const v1::GetScheduleRequest& request, const ApiLimits& limits) {
  return ToNamedCommand<ScheduleCommand>(ScheduleVerb::kGet, request, limits);
}
inline auto ToCommand(const v1::PauseScheduleRequest& request, const ApiLimits& limits) {
  return ToNamedCommand<ScheduleCommand>(ScheduleVerb::kPause, request, limits);
}
inline auto ToCommand(const v1::ResumeScheduleRequest& request, const ApiLimits& limits) {
  return ToNamedCommand<ScheduleCommand>(ScheduleVerb::kResume, request, limits);
}
absl::StatusOr<ScheduleCommand> ToCommand(const v1::RunScheduleNowRequest& request, const ApiLimits& limits);
inline auto ToCommand(const v1::DeleteScheduleRequest& request, const ApiLimits& limits) {
  return ToNamedCommand<ScheduleCommand>(ScheduleVerb::kDelete, request, limits);
}
inline auto ToCommand(const v1::ListSchedulesRequest& request, const ApiLimits& limits) {
  return ToNamePage<ListSchedulesCommand>(request, "ListSchedules", limits);
}

// The ticks that are asked for.
absl::StatusOr<std::vector<Time>> PreviewTicks(const v1::PreviewScheduleRequest& request, const ApiLimits& limits,
                                               Time now);

// How much of a schedule is shown.
enum class ScheduleDetail { kAll, kInList };
void ToProto(const ScheduleView& schedule, ScheduleDetail detail, v1::Schedule* out);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_CONVERT_SCHEDULE_H_

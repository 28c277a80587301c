#ifndef PENSTOCK_CLIENT_MESSAGES_H_
#define PENSTOCK_CLIENT_MESSAGES_H_

// The library's queues and schedules to and from the API's messages, as a fake needs them, too. InvalidArgument names
// the field; the broker checks the rest.

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/queues.h"
#include "client/schedules.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/schedule_service.pb.h"

namespace penstock {

// What is set, and its name: a limit of 0 is a change, too.
absl::StatusOr<v1::UpdateQueueRequest> ToRequest(const std::string& name, const QueueSettings& settings);
QueueSettings ToSettings(const v1::QueueSettings& settings);

absl::StatusOr<v1::CreateScheduleRequest> ToRequest(NewSchedule schedule);
absl::StatusOr<v1::UpdateScheduleRequest> ToRequest(const std::string& name, ScheduleChange change);
absl::Status FillTimes(const ScheduleTimes& times, v1::ScheduleTimes* out);
ScheduleInfo ToScheduleInfo(const v1::Schedule& schedule);

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_MESSAGES_H_

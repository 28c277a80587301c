#ifndef PENSTOCK_BROKER_CORE_ADMIN_RECORDS_H_
#define PENSTOCK_BROKER_CORE_ADMIN_RECORDS_H_

// Schedules and throttles as records and back.

#include <string>

#include "broker/model/schedule.h"
#include "broker/model/throttle.h"
#include "broker/storage/records.h"

namespace penstock::broker {

// Over `newer`, what a later version stored of it; see IfNewer (storage/records.h).
records::ScheduleRecord ToRecord(const ScheduleView& schedule, const std::string& newer);
records::ScheduleProgressRecord ToProgressRecord(const ScheduleView& schedule, const std::string& newer);
records::ThrottleRecord ToRecord(const ThrottleView& throttle, ThrottleId id, const std::string& newer);
// The reverse: each sets its part.
void ReadRecord(const records::ScheduleRecord& record, ScheduleView* schedule);
void ReadRecord(const records::ScheduleProgressRecord& record, ScheduleView* schedule);
void ReadRecord(const records::ThrottleRecord& record, ThrottleView* throttle);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_RECORDS_H_

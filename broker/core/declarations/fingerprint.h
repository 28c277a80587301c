#ifndef PENSTOCK_BROKER_CORE_DECLARATIONS_FINGERPRINT_H_
#define PENSTOCK_BROKER_CORE_DECLARATIONS_FINGERPRINT_H_

#include <cstdint>

#include "broker/model/schedule.h"

namespace penstock::broker::declarations {

// Equal for schedules that do the same work at the same times, whatever their retry policies and other options.
uint64_t Fingerprint(const ScheduleDefinition& schedule);

// Whether all settings are equal, however the tasks were serialized.
bool AreEquivalent(const ScheduleDefinition& a, const ScheduleDefinition& b);

}  // namespace penstock::broker::declarations

#endif  // PENSTOCK_BROKER_CORE_DECLARATIONS_FINGERPRINT_H_

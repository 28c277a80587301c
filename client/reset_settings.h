#ifndef PENSTOCK_CLIENT_RESET_SETTINGS_H_
#define PENSTOCK_CLIENT_RESET_SETTINGS_H_

#include "client/schedules.h"
#include "client/throttles.h"

namespace penstock {

// Warns about the settings that an upsert has reset to their defaults.
void WarnAboutResets(const ScheduleInfo& before, const ScheduleInfo& after);
void WarnAboutResets(const ThrottleInfo& before, const ThrottleInfo& after);

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_RESET_SETTINGS_H_

#ifndef PENSTOCK_BROKER_CORE_ADMIN_THROTTLE_BYPASS_H_
#define PENSTOCK_BROKER_CORE_ADMIN_THROTTLE_BYPASS_H_

// The warning about tasks that a per-group or per-key throttle cannot count. Its subject is the throttle's name.

#include <string>
#include <vector>

#include "broker/core/dispatch/throttle_rules.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker {

// For a starting task that has no meter in `rule`.
void CheckThrottleBypass(CoreContext& context, const ThrottleRule& rule, const TaskPlace& place);
std::vector<WarningOfQueue> ListThrottleBypasses(CoreContext& context, const std::string& throttle);
void ClearThrottleBypasses(CoreContext& context, const std::string& throttle);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_THROTTLE_BYPASS_H_

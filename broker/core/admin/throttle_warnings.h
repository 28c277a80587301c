#ifndef PENSTOCK_BROKER_CORE_ADMIN_THROTTLE_WARNINGS_H_
#define PENSTOCK_BROKER_CORE_ADMIN_THROTTLE_WARNINGS_H_

// The warnings of all queues whose subject is a throttle.

#include <string>
#include <vector>

#include "broker/core/state/core_context.h"

namespace penstock::broker {

std::vector<WarningOfQueue> ListThrottleWarnings(CoreContext& context, const std::string& throttle);
void ClearThrottleWarnings(CoreContext& context, const std::string& throttle);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ADMIN_THROTTLE_WARNINGS_H_

#ifndef PENSTOCK_BROKER_API_ACCESS_ROUTE_OWNER_H_
#define PENSTOCK_BROKER_API_ACCESS_ROUTE_OWNER_H_

// The owners of routes (broker/model/route.h) in terms of the access file.

#include "absl/status/status.h"
#include "broker/api/access/gate.h"
#include "broker/core/command.h"
#include "broker/model/route.h"

namespace penstock::broker {

// Makes the caller the owner of the routes that the command configures. `pass` is null without an access file.
void SetRouteOwner(const Gate& gate, const Pass* pass, QueueCommand* command);
void SetRouteOwner(const Gate& gate, const Pass* pass, ScheduleCommand* command);

// Implements RouteCheck.
absl::Status CheckRouteOwner(const AccessPolicy& policy, const RouteOwner& owner, const RoutePermissions& needed);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_ROUTE_OWNER_H_

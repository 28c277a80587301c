#ifndef PENSTOCK_BROKER_MODEL_ROUTE_H_
#define PENSTOCK_BROKER_MODEL_ROUTE_H_

// A route passes data between queues without a caller: events, dead-letter routing, or a scheduled graph. It uses the
// permissions of its owner, who last configured it, and is suspended while the owner lacks one.

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"

namespace penstock {
enum class Right : uint8_t;
}  // namespace penstock

namespace penstock::broker {

// The principal, followed by the OIDC groups that it had at the time. Empty if the route was configured without an
// access file or before format 7; such a route is never suspended.
using RouteOwner = std::vector<std::string>;

// Each permission with its queue.
using RoutePermissions = std::vector<std::pair<Right, std::string>>;

// Returns PermissionDenied if the owner lacks one of the permissions in the current access file.
using RouteCheck = std::function<absl::Status(const RouteOwner& owner, const RoutePermissions& needed)>;

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_ROUTE_H_

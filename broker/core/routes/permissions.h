#ifndef PENSTOCK_BROKER_CORE_ROUTES_PERMISSIONS_H_
#define PENSTOCK_BROKER_CORE_ROUTES_PERMISSIONS_H_

// Whether the owner of a route (broker/model/route.h) has its permissions. A suspension is never stored: each use of a
// route checks the current access file.

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "broker/core/options.h"
#include "broker/model/queue_settings.h"
#include "broker/model/schedule.h"

namespace penstock::broker::routes {

// These return PermissionDenied while the route is suspended.
absl::Status CheckDeadLetters(const CoreOptions& options, const std::string& queue, const QueueSettings& settings);
absl::Status CheckEvents(const CoreOptions& options, const std::string& queue, const QueueSettings& settings);
// Returns FailedPrecondition while the schedule is suspended.
absl::Status CheckSchedule(const CoreOptions& options, const ScheduledTask& task);

// One line for each suspended route of the queue, with the cause and the remedy.
std::vector<std::string> DescribeSuspended(const CoreOptions& options, const std::string& queue,
                                           const QueueSettings& settings);

}  // namespace penstock::broker::routes

#endif  // PENSTOCK_BROKER_CORE_ROUTES_PERMISSIONS_H_

#ifndef PENSTOCK_BROKER_CORE_GROUPS_BACKLOG_H_
#define PENSTOCK_BROKER_CORE_GROUPS_BACKLOG_H_

// Finds the groups with the largest backlog and the longest wait. The tasks of a FIFO key count for the group of the
// task that opened its lane.

#include <string_view>

#include "absl/status/statusor.h"
#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/model/group_backlog.h"

namespace penstock::broker::groups {

// Visits a bounded number of the queue's lanes. NotFound: the queue does not exist.
absl::StatusOr<Scan> Advance(CoreContext& context, Lifecycle& lifecycle, Dispatcher& dispatcher, std::string_view queue,
                             Scan scan);

}  // namespace penstock::broker::groups

#endif  // PENSTOCK_BROKER_CORE_GROUPS_BACKLOG_H_

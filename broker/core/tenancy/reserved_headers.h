#ifndef PENSTOCK_BROKER_CORE_TENANCY_RESERVED_HEADERS_H_
#define PENSTOCK_BROKER_CORE_TENANCY_RESERVED_HEADERS_H_

#include <string>

#include "broker/core/state/core_context.h"

namespace penstock::broker::tenancy {

// Returns the task's spec without kReservedHeaders, and warns if it had any. Rejecting the task would break handlers
// that pass their own headers on.
std::string RemoveReservedHeaders(CoreContext& context, const QueueState& queue, const NewTask& task);

}  // namespace penstock::broker::tenancy

#endif  // PENSTOCK_BROKER_CORE_TENANCY_RESERVED_HEADERS_H_

#ifndef PENSTOCK_BROKER_CORE_TENANCY_RESERVED_HEADERS_H_
#define PENSTOCK_BROKER_CORE_TENANCY_RESERVED_HEADERS_H_

#include <string>

#include "broker/model/task_terms.h"

namespace penstock::broker::tenancy {

// Returns the task's spec without kReservedHeaders. Rejecting the task would break handlers that pass their own headers
// on.
std::string RemoveReservedHeaders(const NewTask& task);

}  // namespace penstock::broker::tenancy

#endif  // PENSTOCK_BROKER_CORE_TENANCY_RESERVED_HEADERS_H_

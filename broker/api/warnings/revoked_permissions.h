#ifndef PENSTOCK_BROKER_API_WARNINGS_REVOKED_PERMISSIONS_H_
#define PENSTOCK_BROKER_API_WARNINGS_REVOKED_PERMISSIONS_H_

#include "broker/api/api_context.h"
#include "broker/storage/records.h"

namespace penstock::broker {

// Events, dead-letter routing and scheduled graphs connect two queues, and are authorized only when they are
// configured. Warns about each such route of this partition that lets a principal do what the new rules no longer
// permit. Stopping the route instead would lose tasks. Does not block.
void CheckRevokedPermissions(ApiContext& context, const records::AccessRecord& before,
                             const records::AccessRecord& after);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_WARNINGS_REVOKED_PERMISSIONS_H_

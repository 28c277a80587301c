#ifndef PENSTOCK_BROKER_API_GROUPS_BACKLOG_H_
#define PENSTOCK_BROKER_API_GROUPS_BACKLOG_H_

#include <string>

#include "broker/api/api.h"
#include "broker/api/methods.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker::groups {

// Fills GetQueueResponse.groups, and ends the call.
void ShowBacklogs(Api& api, const std::string& queue, v1::GetQueueResponse* response, Call& call);

}  // namespace penstock::broker::groups

#endif  // PENSTOCK_BROKER_API_GROUPS_BACKLOG_H_

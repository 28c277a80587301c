#ifndef PENSTOCK_BROKER_API_ACCESS_ACCESS_CALLS_H_
#define PENSTOCK_BROKER_API_ACCESS_ACCESS_CALLS_H_

#include "absl/status/status.h"
#include "common/access/policy.h"
#include "penstock/v1/access_service.pb.h"

namespace penstock::broker {

// What CheckAccess answers. `policy` null: there is no access file.
absl::Status FindRules(const AccessPolicy* policy, const v1::CheckAccessRequest& request,
                       v1::CheckAccessResponse* response);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_ACCESS_CALLS_H_

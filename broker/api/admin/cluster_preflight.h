#ifndef PENSTOCK_BROKER_API_ADMIN_CLUSTER_PREFLIGHT_H_
#define PENSTOCK_BROKER_API_ADMIN_CLUSTER_PREFLIGHT_H_

// Each partition applies a cluster change on its own. It first checks that no other partition would reject the change.

#include <functional>

#include "absl/status/status.h"
#include "broker/api/methods.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker {

// Called once, on any thread.
using PreflightDone = std::function<void(const absl::Status&)>;

void Preflight(Api& api, const v1::BeginClusterRequest& request, const Call& call, const PreflightDone& done);
void Preflight(Api& api, const v1::ForgetBrokerRequest& request, const Call& call, const PreflightDone& done);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_CLUSTER_PREFLIGHT_H_

#ifndef PENSTOCK_BROKER_API_WORKFLOWS_PERMISSIONS_H_
#define PENSTOCK_BROKER_API_WORKFLOWS_PERMISSIONS_H_

// The permissions that a graph needs in addition to those for its own queue: submit for every other queue that it
// names, and read-payloads for every queue whose results it passes to another. Specs need not be valid yet.

#include "absl/status/status.h"
#include "broker/api/access/claims.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::workflows {

// Both accept a spec without a graph.
void ClaimGraph(const v1::TaskSpec& spec, Claim* claim);
absl::Status CheckGraphPermissions(const Grant& grant, const v1::TaskSpec& spec);

}  // namespace penstock::broker::workflows

#endif  // PENSTOCK_BROKER_API_WORKFLOWS_PERMISSIONS_H_

#ifndef PENSTOCK_BROKER_KUBERNETES_ROLLOUT_CONTROLLER_H_
#define PENSTOCK_BROKER_KUBERNETES_ROLLOUT_CONTROLLER_H_

// The Helm chart's rollout controller, which replaces outdated pods only while the others are serving.
//
// Kubernetes does not ensure that for podManagementPolicy Parallel, which is immutable and which a cold start needs.
// The update strategy OnDelete would leave the replacement to us, but server-side apply cannot switch an existing
// StatefulSet to it. The chart therefore sets a partition that covers all pods. Kubernetes creates such pods from
// status.currentRevision, which this controller advances. It never writes the spec, so it cannot conflict with Helm.

#include <string>
#include <vector>

namespace penstock::broker::kubernetes {

// The arguments are HEALTH_ADDRESS NAMESPACE STATEFULSET=CHECKSUM..., and the sets are updated in that order. A set is
// left alone unless its annotation penstock/spec is CHECKSUM, so the previous release's controller stays passive.
// /readyz succeeds while all pods are up to date and ready. Runs until SIGTERM, and returns the exit code.
int RunRolloutController(const std::vector<std::string>& arguments);

}  // namespace penstock::broker::kubernetes

#endif  // PENSTOCK_BROKER_KUBERNETES_ROLLOUT_CONTROLLER_H_

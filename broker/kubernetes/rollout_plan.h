#ifndef PENSTOCK_BROKER_KUBERNETES_ROLLOUT_PLAN_H_
#define PENSTOCK_BROKER_KUBERNETES_ROLLOUT_PLAN_H_

// Decides which pod of a StatefulSet of three to replace next.

#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace penstock::broker::kubernetes {

// A pod that is missing or terminating has only a name.
struct Pod {
  std::string name;
  std::string uid;
  std::string resource_version;
  std::string startup_url;  // the readiness probe's, if the container has no startup probe
  std::string readiness_url;
  bool outdated = false;
  bool started = false;  // the main container is running and has passed its startup probe
  bool ready = false;
  bool settled = false;  // `ready` has not changed for minReadySeconds
};

// Returns null if all pods are up to date and ready, or Unavailable with the reason to wait. While `dependency` is an
// error, only pods that have not started are replaced.
absl::StatusOr<const Pod*> NextToReplace(const std::vector<Pod>& pods, const absl::Status& dependency);

}  // namespace penstock::broker::kubernetes

#endif  // PENSTOCK_BROKER_KUBERNETES_ROLLOUT_PLAN_H_

#include "broker/kubernetes/rollout_plan.h"

#include <algorithm>

namespace penstock::broker::kubernetes {

absl::StatusOr<const Pod*> NextToReplace(const std::vector<Pod>& pods, const absl::Status& dependency) {
  const auto find = [&pods](bool (*matches)(const Pod&)) -> const Pod* {
    const auto found = std::find_if(pods.rbegin(), pods.rend(), matches);
    return found == pods.rend() ? nullptr : &*found;
  };
  // Replacing a pod that is already down lets a rollback repair a failed upgrade. If the new revision fails to start,
  // the pod is more likely to recover as it is.
  if (const Pod* down = find([](const Pod& pod) { return pod.outdated && !pod.started && !pod.ready; })) {
    const Pod* updated = find([](const Pod& pod) { return !pod.uid.empty() && !pod.outdated; });
    if (updated == nullptr || find([](const Pod& pod) { return !pod.outdated && pod.started; }) != nullptr) return down;
    return absl::UnavailableError(down->name + " is down, and keeps its revision until " + updated->name + " starts");
  }
  if (!dependency.ok()) return dependency;
  if (const Pod* down = find([](const Pod& pod) { return !pod.started && !pod.ready; })) {
    return absl::UnavailableError(down->name + " is not running");
  }
  const Pod* recent = find([](const Pod& pod) { return !pod.settled; });
  // Either the two others are serving, or the cluster is already unavailable and the update may be the fix.
  const Pod* stuck = find([](const Pod& pod) { return pod.outdated && !pod.ready; });
  if (stuck != nullptr && recent == nullptr) return stuck;
  if (const Pod* unready = find([](const Pod& pod) { return !pod.ready; })) {
    return absl::UnavailableError(unready->name + " is not ready");
  }
  const Pod* next = find([](const Pod& pod) { return pod.outdated; });
  if (next != nullptr && recent != nullptr) {
    return absl::UnavailableError(recent->name + " has been ready for less than minReadySeconds");
  }
  return next;
}

}  // namespace penstock::broker::kubernetes

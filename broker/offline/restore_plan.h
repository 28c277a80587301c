#ifndef PENSTOCK_BROKER_OFFLINE_RESTORE_PLAN_H_
#define PENSTOCK_BROKER_OFFLINE_RESTORE_PLAN_H_

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/offline/restore.h"

namespace penstock::broker {

struct RestorePlan {
  RestoreRequest first;                     // of the set that the operator named
  std::map<size_t, RestoreRequest> others;  // by partition
  std::vector<std::string> warnings;        // about everything that is left out
};

// Chooses the backup of each partition: by default, those of the newest manifest whose files are all present.
absl::StatusOr<RestorePlan> PlanRestore(const RestoreRequest& request);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_OFFLINE_RESTORE_PLAN_H_

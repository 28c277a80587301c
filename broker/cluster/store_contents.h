#ifndef PENSTOCK_BROKER_CLUSTER_STORE_CONTENTS_H_
#define PENSTOCK_BROKER_CLUSTER_STORE_CONTENTS_H_

// What a cluster has to know of a store on which no engine runs.

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "broker/storage/store.h"
#include "common/placement.h"

namespace penstock::broker {

// Whether a store has a queue, cursor, schedule or throttle. One that has none may be replaced by a cluster's: the
// package starts every broker standalone once.
absl::StatusOr<bool> IsUsed(const StoreReader& store);

// FailedPrecondition unless each partition that `after` removes from `before` (Placement::text) is known to be empty.
// Its directory in `data_dir` proves that, because a broker does not start with data in an unconfigured partition.
absl::Status CheckRemovedPartitions(const std::string& data_dir, const std::string& before, const Placement& after);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_STORE_CONTENTS_H_

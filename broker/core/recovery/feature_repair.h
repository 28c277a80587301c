#ifndef PENSTOCK_BROKER_CORE_RECOVERY_FEATURE_REPAIR_H_
#define PENSTOCK_BROKER_CORE_RECOVERY_FEATURE_REPAIR_H_

#include <cstdint>

#include "broker/core/recovery/rebuild.h"
#include "broker/core/recovery/record_copier.h"

namespace penstock::broker {

// Saves the records that do not depend on the state of tasks, such as schedules, throttles and source cursors.
// Returns the highest version of a cursor, which starts with the epoch like a fencing token.
absl::StatusOr<uint64_t> RepairFeatureRecords(RecordCopier& copier, Time now, RebuildReport* report);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_RECOVERY_FEATURE_REPAIR_H_

#ifndef PENSTOCK_BROKER_CLUSTER_REPAIR_CHECKED_STORE_H_
#define PENSTOCK_BROKER_CLUSTER_REPAIR_CHECKED_STORE_H_

#include <memory>

#include "broker/cluster/repair/integrity.h"
#include "broker/storage/store.h"

namespace penstock::broker::repair {

// The view of `store` that a leader's engine and API read through. It reports every failed read and every wrong value
// checksum to `integrity`, whatever the reader then does with the error. Both references outlive it.
std::unique_ptr<Store> MakeCheckedStore(Store& store, Integrity& integrity);

// DataLoss if the value has a checksum, and that is wrong.
absl::Status CheckValue(Family family, std::string_view key, std::string_view value);

}  // namespace penstock::broker::repair

#endif  // PENSTOCK_BROKER_CLUSTER_REPAIR_CHECKED_STORE_H_

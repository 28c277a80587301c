#ifndef PENSTOCK_BROKER_CLUSTER_PLACEMENT_MISPLACED_H_
#define PENSTOCK_BROKER_CLUSTER_PLACEMENT_MISPLACED_H_

#include <cstdint>
#include <string>
#include <vector>

#include "broker/storage/store.h"
#include "common/placement.h"

namespace penstock::broker {

// Problems for the cluster status: the first queues, event queues and dead-letter queues of the store that belong to
// another partition.
std::vector<std::string> FindMisplacedQueues(const StoreReader& store, const Placement& placement, uint8_t partition);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_PLACEMENT_MISPLACED_H_

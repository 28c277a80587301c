#ifndef PENSTOCK_TESTS_CLUSTER_SIMULATION_CLUSTER_ADMIN_H_
#define PENSTOCK_TESTS_CLUSTER_SIMULATION_CLUSTER_ADMIN_H_

#include <string>

#include "absl/status/status.h"
#include "tests/cluster/simulation/sim_cluster.h"

namespace penstock::broker::cluster_sim {

// The commands of `penstock cluster`. They ask the brokers that respond, choose one with the CLI's own code, and then
// mirror Steering. OK means that the broker has sent its claim.

// `rebuild`; with a broker's name, `rebuild --from BROKER --accept-loss`.
absl::Status Rebuild(SimCluster& cluster, const std::string& from = "");
// `begin --anew`, without --accept-loss.
absl::Status BeginAnew(SimCluster& cluster, uint64_t new_cluster);

}  // namespace penstock::broker::cluster_sim

#endif  // PENSTOCK_TESTS_CLUSTER_SIMULATION_CLUSTER_ADMIN_H_

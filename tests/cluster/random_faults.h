#ifndef PENSTOCK_TESTS_CLUSTER_RANDOM_FAULTS_H_
#define PENSTOCK_TESTS_CLUSTER_RANDOM_FAULTS_H_

#include <cstdint>
#include <map>
#include <string>

#include "tests/cluster/cluster_world.h"

namespace penstock::broker {

// Injects one fault of a process, a disk or the network, and returns its name. At most one disk is ever lost.
const char* Strike(ClusterWorld& world, SimRandom& random, bool* has_lost_a_disk);
// Starts all brokers and heals the network.
void Mend(ClusterWorld& world);

// Runs the cluster of a seed through a dozen faults, which overlap. Then all is mended, and the cluster has to work
// again with all three brokers. Gives the first broken promise, or nothing. Adds what happened to `seen`.
std::string RunRandomFaults(uint64_t seed, std::map<std::string, uint64_t>* seen);

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_CLUSTER_RANDOM_FAULTS_H_

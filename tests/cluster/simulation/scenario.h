#ifndef PENSTOCK_TESTS_CLUSTER_SIMULATION_SCENARIO_H_
#define PENSTOCK_TESTS_CLUSTER_SIMULATION_SCENARIO_H_

#include <cstdint>
#include <map>
#include <string>

namespace penstock::broker {
class SimWorld;
}  // namespace penstock::broker

namespace penstock::broker::cluster_sim {

struct ScenarioResult {
  std::string problems;  // one per line
  std::map<std::string, uint64_t> events;
  uint64_t trace_hash = 0;
};

// Runs the workload and the faults of a seed, lets the cluster recover, and checks the stores and the history.
ScenarioResult RunScenario(uint64_t seed);
// The same with a leader that judges only its own disk.
ScenarioResult RunScenarioIgnoringFollowersDisks(uint64_t seed);
// Runs a world that has its own workload.
ScenarioResult RunScenario(SimWorld& world);

}  // namespace penstock::broker::cluster_sim

#endif  // PENSTOCK_TESTS_CLUSTER_SIMULATION_SCENARIO_H_

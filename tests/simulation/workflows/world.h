#ifndef PENSTOCK_TESTS_SIMULATION_WORKFLOWS_WORLD_H_
#define PENSTOCK_TESTS_SIMULATION_WORKFLOWS_WORLD_H_

#include <cstdint>

#include "tests/simulation/workflows/run_log.h"

namespace penstock::broker::flowsim {

// Runs random workflows on the real core, first with faults and then without, until all have ended and the store is
// empty. It stops at the first problem.
void Simulate(uint64_t seed, RunLog& log);

}  // namespace penstock::broker::flowsim

#endif  // PENSTOCK_TESTS_SIMULATION_WORKFLOWS_WORLD_H_

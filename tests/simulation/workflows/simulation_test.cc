// PENSTOCK_SEEDS=N runs N seeds, from PENSTOCK_FIRST_SEED on. A single seed prints its trace.

#include <cstdlib>

#include "gtest/gtest.h"
#include "tests/simulation/workflows/world.h"
#include "tests/support/seeds.h"

namespace penstock::broker::flowsim {
namespace {

TEST(WorkflowSimulationTest, EveryWorkflowEndsAndLeavesNothing) {
  const char* first_seed = std::getenv("PENSTOCK_FIRST_SEED");
  const uint64_t first = first_seed != nullptr ? std::strtoull(first_seed, nullptr, 10) : 0;
  const uint32_t count = Seeds(25);
  std::set<std::string> covered;
  int failures = 0;
  for (uint64_t seed = first; seed < first + count && failures < 20; ++seed) {
    RunLog log;
    log.verbose = count == 1;
    Simulate(seed, log);
    covered.merge(log.covered);
    if (log.problem.empty()) continue;
    ++failures;
    ADD_FAILURE() << "PENSTOCK_SEEDS=1 PENSTOCK_FIRST_SEED=" << seed << ": " << log.problem;
  }
  if (count < 1'000 || failures > 0) return;
  for (const char* point : {"batch lost",
                            "child deleted",
                            "child redriven",
                            "completed after a retry",
                            "ending as TASK_STATE_CANCELLED",
                            "ending as TASK_STATE_COMPLETED",
                            "ending as TASK_STATE_DEAD",
                            "failed fast",
                            "failure step ran",
                            "fan-out of several pages",
                            "missing child enqueued again",
                            "nested workflow completed",
                            "page waits for room",
                            "parent deleted",
                            "repair kept a blocked task",
                            "repair lost a journal",
                            "repair lost a step",
                            "response lost",
                            "retried from a step",
                            "signal received",
                            "signal timed out",
                            "step interrupted"}) {
    EXPECT_TRUE(covered.contains(point)) << "no seed reached: " << point;
  }
}

}  // namespace
}  // namespace penstock::broker::flowsim

#ifndef PENSTOCK_TESTS_SIMULATION_RESILIENCE_CIRCUIT_ORACLE_H_
#define PENSTOCK_TESTS_SIMULATION_RESILIENCE_CIRCUIT_ORACLE_H_

#include <vector>

#include "tests/simulation/resilience/observations.h"
#include "tests/simulation/sim_world.h"

namespace penstock::broker::resilience {

// Checks one circuit with a window of one attempt. From an acknowledged failure until something else ends a run or
// resets the circuit, tasks start at least `open_for` apart and keep their attempts.
class CircuitOracle {
 public:
  CircuitOracle(SimWorld& world, Span open_for) : world_(world), open_for_(open_for) {}

  // Resets, and all outcomes other than failures.
  Interference& interference() { return interference_; }
  void OnFailureAccepted(const LeasedRun& run);
  void OnLeased(const LeasedRun& run);

 private:
  bool InOutage() const { return !runs_.empty() && interference_.NoneSince(runs_.front().polled); }

  SimWorld& world_;
  const Span open_for_;
  Interference interference_;
  std::vector<LeasedRun> runs_;  // the failure that began the outage, and the probes
  Span open_since_ = 0;
};

}  // namespace penstock::broker::resilience

#endif  // PENSTOCK_TESTS_SIMULATION_RESILIENCE_CIRCUIT_ORACLE_H_

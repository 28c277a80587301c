#include "tests/simulation/resilience/circuit_oracle.h"

#include <algorithm>

#include "fmt/format.h"

namespace penstock::broker::resilience {

void CircuitOracle::OnFailureAccepted(const LeasedRun& run) {
  if (InOutage()) return;
  runs_ = {run};
  open_since_ = world_.loop().now();
}

void CircuitOracle::OnLeased(const LeasedRun& run) {
  if (!InOutage() || run.polled <= open_since_) return;
  world_.Cover(world_.up_since() > open_since_ ? Point::kProbeAfterRestart : Point::kProbe);
  for (const LeasedRun& other : runs_) {
    const Span apart = run.received - std::min(run.polled, other.polled);
    if (apart < open_for_) {
      world_.OnProblem("circuit", fmt::format("tasks {} and {} started within {} us, but the circuit opens for {} us",
                                              other.task.ToString(), run.task.ToString(), apart, open_for_));
    }
    // The first failure uses an attempt if it interrupts a recovery.
    if (&other == &runs_.front() || other.task != run.task) continue;
    world_.Cover(Point::kProbeRepeated);
    if (run.attempts_left != other.attempts_left) {
      world_.OnProblem("circuit", fmt::format("task {} used an attempt as a probe", run.task.ToString()));
    }
  }
  runs_.push_back(run);
}

}  // namespace penstock::broker::resilience

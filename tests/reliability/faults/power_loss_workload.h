#ifndef PENSTOCK_TESTS_RELIABILITY_FAULTS_POWER_LOSS_WORKLOAD_H_
#define PENSTOCK_TESTS_RELIABILITY_FAULTS_POWER_LOSS_WORKLOAD_H_

#include <cstdint>
#include <memory>
#include <string>

#include "tests/reliability/faults/workload.h"

namespace penstock::broker {

struct PowerLossCounts {
  uint64_t lives = 0;
  uint64_t cuts = 0;
  uint64_t cuts_while_opening = 0;
  uint64_t tails_cut = 0;      // starts that cut a torn tail off the log
  uint64_t manifests_cut = 0;  // and those that cut one off the MANIFEST
  uint64_t tasks = 0;          // acknowledged
  uint64_t outcomes = 0;       // acknowledged
  uint64_t deliveries = 0;
  uint64_t relaxed_undone = 0;  // answers about relaxed queues that a cut undid, as it may
  // Found in unfinished workflows after a cut:
  uint64_t recovered_graphs = 0;
  uint64_t recovered_steps = 0;  // of durable handlers
  uint64_t recovered_signals = 0;
};

// The clients of a broker that loses power. Each method returns the violations that it found, or an empty string.
class PowerLossWorkload {
 public:
  virtual ~PowerLossWorkload() = default;

  // Sends commands until the engine fails or, with `drain`, until all tasks have ended. Then stops the engine.
  virtual std::string Run(Engine& engine, Inbox& inbox, bool drain) = 0;
  // Compares a reopened store with what was acknowledged.
  virtual std::string Check(const CoreOptions& options, const Store& store) = 0;
  // Called after the drained store has been checked. Adds to `counts`.
  virtual std::string Finish(PowerLossCounts* counts) = 0;
};

// Plain tasks, streaming workers and operator commands.
std::unique_ptr<PowerLossWorkload> NewTaskWorkload(uint64_t seed, ShiftedClock* clock);
// Graphs and durable handlers. Also sets the options that affect them.
std::unique_ptr<PowerLossWorkload> NewWorkflowWorkload(uint64_t seed, ShiftedClock* clock, CoreOptions* options);

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_RELIABILITY_FAULTS_POWER_LOSS_WORKLOAD_H_

#ifndef PENSTOCK_TESTS_SIMULATION_SIM_BACKEND_H_
#define PENSTOCK_TESTS_SIMULATION_SIM_BACKEND_H_

#include <functional>

#include "broker/engine/commit_log.h"
#include "tests/simulation/sim_store.h"

namespace penstock::broker {

// Replaces the local disk of a SimBroker, for tests/cluster/simulation. The backend starts and stops the engine.
class SimBackend : public CommitLog {
 public:
  // The engine's store without its faults, for checks.
  virtual SimStore& store() = 0;
  // What the engine and the API read.
  virtual const StoreReader& reader() = 0;
  // Calls `done` from a later event, when Commit can return the batch's outcome.
  virtual void Replicate(const CoreBatch& batch, std::function<void()> done) = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_SIMULATION_SIM_BACKEND_H_

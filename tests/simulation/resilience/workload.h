#ifndef PENSTOCK_TESTS_SIMULATION_RESILIENCE_WORKLOAD_H_
#define PENSTOCK_TESTS_SIMULATION_RESILIENCE_WORKLOAD_H_

#include <functional>
#include <map>
#include <string>

#include "tests/simulation/resilience/cache_oracle.h"
#include "tests/simulation/resilience/circuit_oracle.h"

namespace penstock::broker::resilience {

// Two tenants whose downstream services have outages. Each has a circuit, a cache key and uncached tasks, and a pull
// worker serves both. Their queue shares the world's faults, throttles and final checks. It is not in the history,
// because the checker's rules assume that every enqueue creates a task and every failure uses an attempt.
class Workload {
 public:
  static constexpr char kQueue[] = "resilience";

  explicit Workload(SimWorld& world);

  // Creates the circuit breaker, and then acts until the world is drained.
  void Start();

 private:
  struct Tenant {
    CircuitOracle circuit;
    CacheOracle cache;  // of the key with the tenant's name
    bool down = false;
  };

  void Tick();
  void Act();
  void Enqueue(const std::string& tenant, bool cached);
  void Invalidate(const std::string& tenant, bool all);
  void ResetCircuit(const std::string& tenant);
  void Poll();
  void Finish(const LeasedRun& run);
  // `done` gets null if a fault has failed the call. Any other error is a problem.
  void Call(Command command, std::function<void(const Reply*)> done);

  SimWorld& world_;
  SimLoop& loop_;
  SimRandom random_;
  const Span period_;  // the TTL, and the time for which a circuit first opens
  std::map<std::string, Tenant> tenants_;
};

}  // namespace penstock::broker::resilience

#endif  // PENSTOCK_TESTS_SIMULATION_RESILIENCE_WORKLOAD_H_

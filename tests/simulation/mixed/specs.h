#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_SPECS_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_SPECS_H_

// The simulated application: its queues, and random tasks that combine the features.

#include <string>
#include <vector>

#include "broker/core/command.h"
#include "penstock/v1/workflow_service.pb.h"
#include "tests/simulation/sim_loop.h"

namespace penstock::broker::mixed {

// The first three emit events, and the first two dead-letter into the third.
inline constexpr char kOrders[] = "orders";
inline constexpr char kInbox[] = "inbox";  // has an SQS consumer and a retention period
inline constexpr char kFailed[] = "failed";
inline constexpr char kScratch[] = "scratch";  // has default settings, and may be deleted
inline constexpr char kEvents[] = "events";
inline constexpr const char* kWorkQueues[] = {kOrders, kInbox, kFailed, kScratch};

inline constexpr const char* kTenants[] = {"acme", "initech"};
inline constexpr const char* kOrderingKeys[] = {"k1", "k2", "k3", "k4"};
inline constexpr char kSignal[] = "go";
inline constexpr char kCleanupPrefix[] = "undo-";  // of the names of deferred steps
inline constexpr char kBreaker[] = "breaker";
inline constexpr uint32_t kMaxRunning = 4;           // per queue
inline constexpr uint32_t kTokensPerSecond = 4'000;  // per tenant, and twice that for all
inline constexpr uint32_t kMaxGpus = 8;              // in kOrders

// Creates the queues and throttles, in this order.
std::vector<Command> DrawSetup(SimRandom& random);

v1::TaskSpec DrawTask(SimRandom& random);

struct HandlerStep {
  v1::ApplyStepRequest request;
  bool awaited = true;
};
// The steps of the durable handler with this payload.
std::vector<HandlerStep> ProgramOf(const std::string& payload);

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_SPECS_H_

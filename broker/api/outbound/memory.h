#ifndef PENSTOCK_BROKER_API_OUTBOUND_MEMORY_H_
#define PENSTOCK_BROKER_API_OUTBOUND_MEMORY_H_

#include <atomic>
#include <cstddef>
#include <memory>

#include "broker/api/outbound/budget.h"
#include "broker/api/outbound/retained_results.h"
#include "broker/api/router.h"

namespace penstock::broker::outbound {

// The shares of limits.memory for unsent data other than the deliveries of worker streams.
struct Memory {
  explicit Memory(size_t limit)
      : clients(std::make_shared<Budget>(limit / 8)),
        brokers(std::make_shared<Budget>(limit / 16)),
        results(std::make_shared<RetainedResults>(limit / 4)),
        event_bytes_limit(limit / 16) {}
  ~Memory() { Stop(); }
  Memory(const Memory&) = delete;
  Memory& operator=(const Memory&) = delete;

  void Stop() const {
    clients->Stop();
    brokers->Stop();
  }

  const std::shared_ptr<Budget> clients;
  // For calls that other brokers have forwarded. With one budget, two brokers could wait for each other.
  const std::shared_ptr<Budget> brokers;
  const std::shared_ptr<RetainedResults> results;
  const size_t event_bytes_limit;
  std::atomic<size_t> event_bytes = 0;  // buffered by all subscriptions
};

// All partitions use the memory of partition 0.
inline Memory& MemoryOf(const Api& api) { return *(api.router == nullptr ? api : api.router->api(0)).outbound_memory; }

inline Budget& BudgetOf(const Api& api, const Caller& caller) {
  return caller.passed_on ? *MemoryOf(api).brokers : *MemoryOf(api).clients;
}

inline Recipient RecipientOf(const Caller& caller) { return {caller.peer, !caller.passed_on && caller.via != "grpc"}; }

}  // namespace penstock::broker::outbound

#endif  // PENSTOCK_BROKER_API_OUTBOUND_MEMORY_H_

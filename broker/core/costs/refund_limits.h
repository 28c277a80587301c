#ifndef PENSTOCK_BROKER_CORE_COSTS_REFUND_LIMITS_H_
#define PENSTOCK_BROKER_CORE_COSTS_REFUND_LIMITS_H_

#include <cstdint>
#include <map>
#include <set>

#include "broker/model/meter.h"
#include "broker/model/types.h"

namespace penstock::broker::costs {

// Limits a refund to what the bucket would still hold if the run had never reserved it; see README.md. Amounts are
// nanoseconds of refill. A bucket's deficit is the amount that would fill it.
class RefundLimits {
 public:
  // Precedes every change of the bucket.
  void NoteDeficit(const MeterKey& key, int64_t deficit);
  // `deficit` includes the run's reservation. REQUIRES: runs are added in the order of their tokens.
  void AddRun(const MeterKey& key, FencingToken run, int64_t deficit);
  // Returns the part of `unused` that may be refunded.
  int64_t TakeRefund(const MeterKey& key, FencingToken run, int64_t unused);
  void RemoveRun(FencingToken run);

 private:
  struct Stack {
    std::set<FencingToken> runs;
    std::map<FencingToken, int64_t> layers;
    int64_t total = 0;

    // Removes up to `amount` from the run's layer downwards, and returns how much that was.
    int64_t Remove(FencingToken run, int64_t amount);
  };

  std::map<MeterKey, Stack> stacks_;
  std::multimap<FencingToken, MeterKey> meters_of_runs_;
};

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_REFUND_LIMITS_H_

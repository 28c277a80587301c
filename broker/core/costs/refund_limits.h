#ifndef PENSTOCK_BROKER_CORE_COSTS_REFUND_LIMITS_H_
#define PENSTOCK_BROKER_CORE_COSTS_REFUND_LIMITS_H_

#include <compare>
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
  // A run, or a step. Ordered by their starts.
  struct Run {
    Run(FencingToken run_token, uint64_t step_number = 0)  // NOLINT(google-explicit-constructor)
        : token(run_token), step(step_number) {}

    FencingToken token;  // of a step: that of the latest run
    uint64_t step;

    friend auto operator<=>(const Run&, const Run&) = default;
  };

  // Returns a key that follows all runs and steps so far.
  Run NewStep() { return {last_token_, ++last_step_}; }
  // Precedes every change of the bucket.
  void NoteDeficit(const MeterKey& key, int64_t deficit);
  // `deficit` includes the run's reservation. REQUIRES: runs are added in the order of their tokens.
  void AddRun(const MeterKey& key, Run run, int64_t deficit);
  // Returns the part of `unused` that may be refunded.
  int64_t TakeRefund(const MeterKey& key, Run run, int64_t unused);
  void RemoveRun(Run run);

 private:
  struct Stack {
    std::set<Run> runs;
    std::map<Run, int64_t> layers;
    int64_t total = 0;

    // Removes up to `amount` from the run's layer downwards, and returns how much that was.
    int64_t Remove(Run run, int64_t amount);
  };

  std::map<MeterKey, Stack> stacks_;
  std::multimap<Run, MeterKey> meters_of_runs_;
  FencingToken last_token_;
  uint64_t last_step_ = 0;
};

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_REFUND_LIMITS_H_

#ifndef PENSTOCK_BROKER_CORE_COSTS_LEDGER_H_
#define PENSTOCK_BROKER_CORE_COSTS_LEDGER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "broker/core/cache/recent_map.h"
#include "broker/core/command.h"
#include "broker/core/costs/refund_limits.h"
#include "broker/core/costs/run_costs.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker {
class Meters;
struct ThrottleRule;
}  // namespace penstock::broker

namespace penstock::broker::costs {

// By unit.
using Amounts = std::map<std::string, uint64_t>;

// When a step with a cost continues.
struct StepTurn {
  Time time = 0;
  bool reserved = true;  // false: waiting tasks go first, and the step must ask again
};

// Records what each run has taken from throttles with a unit, and corrects them by what it really used.
class Ledger {
 public:
  Ledger(CoreContext& context, Lifecycle& lifecycle, Meters& meters)
      : context_(context), lifecycle_(lifecycle), meters_(meters) {}

  void Restore();

  // Of a waiting task. Valid until a run begins or ends.
  TaskCost CostOf(const Lifecycle::StoredTask& task) const {
    return {task.extras().cost, task.spec(), task.blocked() ? SpentBy(task.id) : std::string_view()};
  }
  // Precedes every change of a bucket with a unit.
  void NoteRefill(const MeterKey& key) { refund_limits_.NoteDeficit(key, DeficitOf(key)); }
  // Follows Meters::Take. `woken`: the task was suspended.
  void BeginRun(Lease* lease, const TaskPlace& place, const TaskCost& cost, bool woken);
  // Charges an excess. Aborted without the lease.
  absl::Status Report(const ReportCommand& report);
  void NoteStep(const ApplyStepCommand& step);
  // Refunds the unused part. A run that ends without an outcome gets no refund, because its usage is unknown.
  void EndRun(const Lease& lease, const TaskOutcome& outcome);
  // With or without an outcome.
  void EndLease(const Lease& lease);
  // The throttle's buckets are refilled, so running tasks no longer have anything reserved in them.
  void CancelRefunds(ThrottleId throttle, bool new_unit);

  // Reads the task if no throttle with a unit has counted it yet.
  RunCosts CostsOf(const Lease& lease);

  // InvalidArgument if the cost of a step can never fit a rate limit.
  absl::Status CheckStep(const Lease& lease, const Amounts& amounts);
  // Takes the cost of a step's attempt. Empty if no rate limit counts it.
  std::optional<StepTurn> ReserveStep(Lease* lease, const Amounts& amounts, bool may_yield);
  // The run's reports correct the reservation for `reserved_for` from now on.
  void BeginStep(Lease* lease, uint32_t step, const Amounts& amounts, Time reserved_for);
  // Refunds the unused part, if the body has reported.
  void EndStep(const Lease& lease, uint32_t step);

 private:
  // What an attempt of a step has taken from one rate limit.
  struct StepCharge {
    uint32_t step = 0;
    MeterKey key;
    RefundLimits::Run layer;
    Time reserved_for = 0;
    uint64_t unused = 0;
    bool reported = false;
    bool ended = false;  // it is kept until the next step starts, for a report that is still on its way
  };
  struct StepMeter {
    const ThrottleRule* rule = nullptr;
    MeterKey key;
    uint64_t amount = 0;
  };

  std::vector<StepMeter> MetersOfStep(const Lease& lease, const Amounts& amounts);
  // Returns the average that the run has taken for a unit that its task does not declare.
  void RefundAssumedCost(Lease* lease, const StepMeter& meter);
  // Returns how much of a newly reported amount the run's steps have reserved.
  uint64_t CoverBySteps(const Lease& lease, const MeterKey& key, uint64_t amount);
  // Refunds and removes the steps that have ended and reported.
  void SettleSteps(const Lease& lease, bool run_ended);
  void ForgetSteps(std::vector<StepCharge>* charges, absl::FunctionRef<bool(const StepCharge&)> matches);
  int64_t DeficitOf(const MeterKey& key) const;
  std::string_view SpentBy(TaskId task) const;

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Meters& meters_;
  RefundLimits refund_limits_;
  std::map<FencingToken, std::vector<StepCharge>> step_charges_;  // of each run that has reserved for a step
  RecentMap<TaskId, std::string, 100'000> spent_;  // TaskCost::spent; without it, a wake reserves the whole estimate
};

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_LEDGER_H_

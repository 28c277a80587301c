#ifndef PENSTOCK_BROKER_CORE_COSTS_LEDGER_H_
#define PENSTOCK_BROKER_CORE_COSTS_LEDGER_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "broker/core/cache/recent_map.h"
#include "broker/core/command.h"
#include "broker/core/costs/refund_limits.h"
#include "broker/core/costs/run_costs.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker {
class Meters;
}  // namespace penstock::broker

namespace penstock::broker::costs {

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
  void EndLease(const Lease& lease) { refund_limits_.RemoveRun(lease.token); }
  // The throttle's buckets are refilled, so running tasks no longer have anything reserved in them.
  void CancelRefunds(ThrottleId throttle, bool new_unit);

  // Reads the task if no throttle with a unit has counted it yet.
  RunCosts CostsOf(const Lease& lease);

 private:
  int64_t DeficitOf(const MeterKey& key) const;
  std::string_view SpentBy(TaskId task) const;

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Meters& meters_;
  RefundLimits refund_limits_;
  RecentMap<TaskId, std::string, 100'000> spent_;  // TaskCost::spent; without it, a wake reserves the whole estimate
};

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_LEDGER_H_

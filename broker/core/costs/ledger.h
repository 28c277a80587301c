#ifndef PENSTOCK_BROKER_CORE_COSTS_LEDGER_H_
#define PENSTOCK_BROKER_CORE_COSTS_LEDGER_H_

#include <cstdint>
#include <string_view>

#include "absl/status/status.h"
#include "broker/core/command.h"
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

  // Follows Meters::Take. `woken`: the task was suspended.
  void BeginRun(Lease* lease, const TaskPlace& place, std::string_view spec, bool woken);
  // Charges an excess. Aborted without the lease.
  absl::Status Report(const ReportCommand& report);
  void NoteStep(const ApplyStepCommand& step);
  // Refunds the unused part. A run that ends without an outcome gets no refund, because its usage is unknown.
  void EndRun(const Lease& lease, const TaskOutcome& outcome);
  // The throttle's buckets are refilled, so running tasks no longer have anything reserved in them.
  void CancelRefunds(ThrottleId throttle, bool new_unit);

  // Reads the task if no throttle with a unit has counted it yet.
  RunCosts CostsOf(const Lease& lease);

 private:
  CoreContext& context_;
  Lifecycle& lifecycle_;
  Meters& meters_;
};

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_CORE_COSTS_LEDGER_H_

#include "worker/output/costs.h"

#include "client/named_costs.h"
#include "common/status.h"

namespace penstock::worker_output {

absl::Status RunCosts::Admit(const std::string& unit, uint64_t amount) {
  MutexLock lock(mu_);
  std::map<std::string, uint64_t> totals = admitted_;
  totals[unit] += amount;
  RETURN_IF_ERROR(ValidateCostAmounts("cost", totals));
  admitted_ = std::move(totals);
  return absl::OkStatus();
}

void RunCosts::Add(const std::string& unit, uint64_t amount) {
  MutexLock lock(mu_);
  totals_[unit] += amount;
  unsent_ = true;
  if (std::exchange(sending_, true)) return;
  reporter_.pool.Post([self = shared_from_this()](const std::stop_token& stop) { return self->Send(stop); });
}

bool RunCosts::Send(const std::stop_token& stop) {
  v1::ReportCostRequest request;
  request.set_task_id(lease_.task_id);
  request.set_fencing_token(lease_.fencing_token);
  {
    MutexLock lock(mu_);
    if (limit_.lost()) return false;
    request.mutable_costs()->insert(totals_.begin(), totals_.end());
    unsent_ = false;
  }
  const absl::Status status = reporter_.transport.ReportCost(request, stop).status();
  if (absl::IsAborted(status)) lease_.on_lost();
  MutexLock lock(mu_);
  status_ = status;
  sending_ = unsent_;
  changed_.SignalAll();
  return sending_;
}

void RunCosts::Finish(const TaskContext& context, absl::Duration start) {
  absl::Status status;
  {
    MutexLock lock(mu_);
    while (sending_ && limit_.TimeLeft(start) > absl::ZeroDuration()) changed_.WaitFor(mu_, limit_.TimeLeft(start));
    if (limit_.lost()) return;
    status = sending_ ? absl::CancelledError("the run was cancelled before the broker responded")
                      : std::exchange(status_, absl::OkStatus());
  }
  if (!status.ok()) {
    context.LogError("a cost report failed, so throttles keep the earlier amount: " + std::string(status.message()));
  }
}

void RunCosts::OnCancel(CancelReason reason) {
  MutexLock lock(mu_);
  limit_.OnCancel(reason);
  changed_.SignalAll();
}

}  // namespace penstock::worker_output

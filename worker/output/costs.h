#ifndef PENSTOCK_WORKER_OUTPUT_COSTS_H_
#define PENSTOCK_WORKER_OUTPUT_COSTS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <stop_token>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "common/mutex.h"
#include "worker/output/call_pool.h"
#include "worker/output/lease.h"
#include "worker/output/transport.h"

namespace penstock::worker_output {

// What the runs of a worker share to report their costs.
class CostReporter {
 public:
  explicit CostReporter(Transport& calls) : transport(calls) {}

  Transport& transport;
  CallPool pool;
};

// Sums the costs of one run, and reports the totals in the background. Thread-safe.
class RunCosts : public std::enable_shared_from_this<RunCosts> {
 public:
  RunCosts(CostReporter& reporter, RunLease lease) : reporter_(reporter), lease_(std::move(lease)) {}

  // Validates a report, which a replay may hold back. Precedes Add.
  absl::Status Admit(const std::string& unit, uint64_t amount);
  void Add(const std::string& unit, uint64_t amount);
  // Waits until the broker has the totals, and logs an error if it has rejected them.
  void Finish(const TaskContext& context, absl::Duration start);
  void OnCancel(CancelReason reason);

 private:
  // Returns whether the totals have changed meanwhile.
  bool Send(const std::stop_token& stop);

  CostReporter& reporter_;
  const RunLease lease_;

  Mutex mu_;
  CondVar changed_;
  std::map<std::string, uint64_t> admitted_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, uint64_t> totals_ ABSL_GUARDED_BY(mu_);
  bool unsent_ ABSL_GUARDED_BY(mu_) = false;
  bool sending_ ABSL_GUARDED_BY(mu_) = false;
  absl::Status status_ ABSL_GUARDED_BY(mu_);  // of the latest call
  FlushLimit limit_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::worker_output

#endif  // PENSTOCK_WORKER_OUTPUT_COSTS_H_

#ifndef PENSTOCK_WORKER_STEPS_JOURNAL_H_
#define PENSTOCK_WORKER_STEPS_JOURNAL_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/statusor.h"
#include "common/mutex.h"
#include "worker/outcome.h"
#include "worker/steps/transport.h"
#include "worker/task_context.h"

namespace penstock::steps {

// One run's view of its task's stored steps. It is created at the first step, and is thread-safe.
//
// A run is *suspended* once it has seen a running step, and *halted* once a step could not be read or stored. Both
// override the handler's outcome, so that a handler that ignores a status cannot complete with steps missing.
class Journal {
 public:
  Journal(TaskContext& context, Transport& transport, std::thread::id handler_thread,
          std::function<void()> on_lease_lost);

  // Claims the name for this run, and returns the stored step, or a pending one if it has to be applied.
  absl::StatusOr<v1::Step> Begin(const std::string& name, v1::StepKind kind);
  absl::StatusOr<v1::Step> Apply(const std::string& name, v1::ApplyStepRequest request);
  // OK if the step is completed. Suspends the run if it is running.
  absl::Status Await(const v1::Step& step);
  absl::StatusOr<v1::ReadStepResultsResponse> ReadResults(const std::string& name, uint32_t offset);

  // Fails if the run is halted, or the calling thread is suspended.
  absl::Status CheckMayContinue();
  // Keeps the calling thread from starting further steps, and returns the suspension.
  absl::Status SuspendThread();
  // Halts the run if its context is cancelled.
  absl::Status CheckCancelled();
  // Halts the run and rejects the task, unless `problem` is OK.
  absl::Status RejectIf(const std::string& name, const absl::Status& problem);
  // Records that a step's body failed. If the handler fails too, that takes precedence over a suspension.
  void OnBodyFailed();
  // Keeps the request that stores a failed run step, in case the handler catches the error and is then suspended.
  void DeferFailure(v1::ApplyStepRequest request);

  // The outcome of the run, given the handler's. Stores the deferred failures before it returns a suspension.
  Outcome Finish(Outcome outcome);

  size_t message_bytes_max() const { return transport_.message_bytes_max(); }

 private:
  template <class Request>
  auto Send(const std::string& name, Request request);
  absl::Status OnCallFailed(const std::string& name, const absl::Status& status);
  Outcome Decide(Outcome outcome);
  absl::Status Halt(absl::Status status, Outcome outcome);
  absl::StatusOr<v1::Step> TakeStored(const std::string& name);

  // Constant after construction.
  TaskContext& context_;
  Transport& transport_;
  const std::thread::id handler_thread_;
  const std::function<void()> on_lease_lost_;

  Mutex stored_mu_;  // held during ReadSteps, so that concurrent steps share one call
  std::optional<std::map<std::string, v1::Step>> stored_ ABSL_GUARDED_BY(stored_mu_);

  Mutex mu_;
  std::set<std::string> used_names_ ABSL_GUARDED_BY(mu_);
  std::vector<std::string> awaited_ ABSL_GUARDED_BY(mu_);
  std::vector<v1::ApplyStepRequest> failures_ ABSL_GUARDED_BY(mu_);
  std::set<uint64_t> suspended_threads_ ABSL_GUARDED_BY(mu_);
  bool handler_suspended_ ABSL_GUARDED_BY(mu_) = false;
  bool body_failed_ ABSL_GUARDED_BY(mu_) = false;
  absl::Status halt_status_ ABSL_GUARDED_BY(mu_);
  std::optional<Outcome> halt_outcome_ ABSL_GUARDED_BY(mu_);
};

absl::Status ChildFailedStatus(const std::string& step, const std::string& task_id, const v1::TaskError& error);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_JOURNAL_H_

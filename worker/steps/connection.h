#ifndef PENSTOCK_WORKER_STEPS_CONNECTION_H_
#define PENSTOCK_WORKER_STEPS_CONNECTION_H_

#include <functional>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "common/mutex.h"
#include "worker/outcome.h"
#include "worker/output/writer.h"
#include "worker/steps/transport.h"
#include "worker/task_context.h"

namespace penstock::steps {

// One run's calls to the broker. Thread-safe once ReadSteps has returned.
//
// A run is *halted* once a step cannot start, or could not be read or stored. That overrides the handler's outcome, so
// that a handler that ignores a status cannot complete with steps missing. `step` names the step in errors.
class Connection {
 public:
  Connection(TaskContext::Shared& run, TaskContext::Sink& sink, std::function<void()> on_lease_lost);

  absl::StatusOr<v1::ReadStepsResponse> ReadSteps(const std::string& step);
  absl::StatusOr<v1::ReadStepsResponse> ReadResultsFrom(const std::string& step);
  absl::StatusOr<v1::ReadStepResultsResponse> ReadChildren(const std::string& step, uint32_t offset);
  // A held poll can fail without halting the run.
  absl::StatusOr<v1::ApplyStepResponse> Apply(const std::string& step, v1::ApplyStepRequest& request);
  bool MayHold() const { return sink_.holds_polls() && !draining(); }
  bool draining() const { return sink_.drain_token().stop_requested(); }

  // Waits until the broker has the costs that the run has reported.
  void FlushCosts();

  // An error halts the run.
  absl::Status ApplyMiddleware(NewTask& child);
  void OnAttemptsReset() { sink_.OnAttemptsReset(context_.id(), context_.fencing_token()); }
  void OnStuckBody(const std::string& step, bool stuck) {
    sink_.OnStuckBody(context_.id(), context_.fencing_token(), step, stuck);
  }

  // These halt the run, and return the status for the handler.
  absl::Status Fail(const absl::Status& error);
  absl::Status StopIf(Stop::Reason reason, const std::string& step, const absl::Status& problem);
  absl::Status Halt(const absl::Status& status) { return Halt(status, Outcome::FromStatus(status)); }
  absl::Status ReleaseForDrain();
  absl::Status CheckCancelled();

  // OK unless the run is halted.
  absl::Status halt_status();
  std::optional<Outcome> halt_outcome();

  // Writes to the task's log.
  void Log(std::string line);

  size_t message_bytes_max() const { return transport_.message_bytes_max(); }
  TaskContext& context() { return context_; }
  // Null until the run emits.
  worker_output::Writer* output();

 private:
  template <class Request>
  auto Send(const std::string& step, Request& request);
  absl::StatusOr<v1::ApplyStepResponse> Hold(const std::string& step, v1::ApplyStepRequest& request);
  absl::Status OnCallFailed(const std::string& step, const absl::Status& status);
  absl::Status Halt(absl::Status status, Outcome outcome);

  TaskContext::Shared& run_;
  TaskContext& context_;
  TaskContext::Sink& sink_;
  Transport& transport_;
  const std::function<void()> on_lease_lost_;

  Mutex mu_;
  absl::Status halt_status_ ABSL_GUARDED_BY(mu_);
  std::optional<Outcome> halt_outcome_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_CONNECTION_H_

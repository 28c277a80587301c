#ifndef PENSTOCK_WORKER_STEPS_CONNECTION_H_
#define PENSTOCK_WORKER_STEPS_CONNECTION_H_

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/mutex.h"
#include "worker/outcome.h"
#include "worker/output/writer.h"
#include "worker/steps/transport.h"
#include "worker/task_context.h"

namespace penstock::steps {

// One run's calls to the broker. Thread-safe once ReadSteps has returned.
//
// A run is *halted* once a step could not be read or stored. That overrides the handler's outcome, so that a handler
// that ignores a status cannot complete with steps missing. `step` names the step in errors.
class Connection {
 public:
  Connection(TaskContext::Shared& run, TaskContext::Sink& sink, std::function<void()> on_lease_lost);

  absl::StatusOr<v1::ReadStepsResponse> ReadSteps(const std::string& step);
  absl::StatusOr<v1::ReadStepsResponse> ReadResultsFrom(const std::string& step);
  absl::StatusOr<v1::ReadStepResultsResponse> ReadChildren(const std::string& step, uint32_t offset);
  absl::StatusOr<v1::ApplyStepResponse> Apply(const std::string& step, v1::ApplyStepRequest& request);

  // An error halts the run.
  absl::Status ApplyMiddleware(NewTask& child);
  void OnAttemptsReset() { sink_.OnAttemptsReset(context_.id(), context_.fencing_token()); }
  void OnStuckBody(const std::string& step, bool stuck) {
    sink_.OnStuckBody(context_.id(), context_.fencing_token(), step, stuck);
  }

  // These halt the run, and return the status for the handler.
  absl::Status Fail(const absl::Status& error);
  absl::Status RejectIf(const std::string& step, const absl::Status& problem);
  absl::Status CheckCancelled();

  // OK unless the run is halted.
  absl::Status halt_status();
  std::optional<Outcome> halt_outcome();

  // Writes to the task's log, or to that and the worker's.
  void Log(std::string line);
  void Warn(std::string_view code, const std::string& text) { context_.Warn(code, text); }

  size_t message_bytes_max() const { return transport_.message_bytes_max(); }
  TaskContext& context() { return context_; }
  // Null until the run emits.
  worker_output::Writer* output();

 private:
  template <class Request>
  auto Send(const std::string& step, Request& request);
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

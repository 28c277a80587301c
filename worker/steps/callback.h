#ifndef PENSTOCK_WORKER_STEPS_CALLBACK_H_
#define PENSTOCK_WORKER_STEPS_CALLBACK_H_

#include <functional>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "worker/outcome.h"
#include "worker/steps/transport.h"
#include "worker/task_context.h"

namespace penstock::steps {

// Hands an attempt to another service, which reports its outcome to the broker. Works without
// WorkerOptions::durable_steps.
class Callback {
 public:
  // Sends the task and the URL to the service. Returns std::nullopt if the service will call back.
  using Start = std::function<std::optional<Outcome>(const std::string& url)>;
  // Receives the reason if the broker cannot accept callbacks, because it has no web port.
  using OnMisconfigured = std::function<void(const absl::Status&)>;

  // Calls `start` and suspends the task. In the run after the callback or the timeout, returns the outcome instead.
  static Outcome Run(TaskContext& context, absl::Duration timeout, const Start& start,
                     const OnMisconfigured& on_misconfigured);
  // For a handler without callbacks: the outcome of a callback that another worker has opened, if it has ended.
  static std::optional<Outcome> FindOutcome(TaskContext& context);

 private:
  static absl::StatusOr<v1::OpenCallbackResponse> Open(TaskContext& context, absl::Duration timeout);
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_CALLBACK_H_

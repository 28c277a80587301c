#ifndef PENSTOCK_WORKER_HOOKS_ATTEMPT_H_
#define PENSTOCK_WORKER_HOOKS_ATTEMPT_H_

#include <functional>
#include <memory>
#include <optional>

#include "absl/status/statusor.h"
#include "worker/hooks/hooks.h"
#include "worker/hooks/runner.h"
#include "worker/outcome.h"
#include "worker/task_context.h"

namespace penstock::v1 {
class Refusal;
class TaskOutcome;
}  // namespace penstock::v1

namespace penstock::worker_hooks {

struct FailureHooks {
  WorkerHooks::FailureHook on_failed;
  WorkerHooks::FailureHook on_dead;
  std::function<absl::StatusOr<TaskInfo>(TaskId)> get_task;
};

// Posts on_dead for a task that the broker has sent. These calls run one at a time. REQUIRES: the hook is set.
void PostDeath(Runner& runner, std::shared_ptr<const FailureHooks> hooks, TaskDelivery task, HandlerError error);

// Follows one attempt until the broker has responded to its outcome, and posts its hooks. Not thread-safe.
class Attempt {
 public:
  Attempt(std::shared_ptr<Runner> runner, std::shared_ptr<const FailureHooks> hooks, const TaskDelivery& task);
  // Posts on_dead if the outcome was fatal. Without an acknowledgement, that first asks the broker.
  ~Attempt();
  Attempt(const Attempt&) = delete;
  Attempt& operator=(const Attempt&) = delete;

  void OnAttemptsReset() { last_ = task_->max_attempts == 1; }
  void OnOutcome(const Outcome& outcome);
  // A completion that exceeds a limit is sent as a failure.
  void OnSent(const v1::TaskOutcome& outcome);
  void OnRefused(const v1::Refusal& refusal);
  void OnAcknowledged() { acknowledged_ = true; }

 private:
  void Fail(const HandlerError& error, bool permanent);

  const std::shared_ptr<Runner> runner_;
  const std::shared_ptr<const FailureHooks> hooks_;
  const std::shared_ptr<const TaskDelivery> task_;
  bool last_;
  bool failed_ = false;
  std::optional<HandlerError> fatal_error_;
  int times_sent_ = 0;
  bool acknowledged_ = false;
  bool uncertain_ = false;  // even an acknowledgement does not prove that the task is dead
};

}  // namespace penstock::worker_hooks

#endif  // PENSTOCK_WORKER_HOOKS_ATTEMPT_H_

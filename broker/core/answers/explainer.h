#ifndef PENSTOCK_BROKER_CORE_ANSWERS_EXPLAINER_H_
#define PENSTOCK_BROKER_CORE_ANSWERS_EXPLAINER_H_

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "broker/core/answers/estimator.h"
#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/dispatch/sessions.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker {

WaitReason StuckHandlerReason(const stuck::Hold& hold);

// Says why a task is not running. It asks what the dispatcher asks, with the same functions (Dispatcher::WhyNot, FitOf,
// ReadyIndex::IsBlocked, Meters::CheckAll, Deliverer, Timers::GoesBefore): there is no second copy of its logic that
// could say something else. tests/unit/broker/core/explain_test.cc compares the two in random states.
class Explainer {
 public:
  Explainer(CoreContext& context, Lifecycle& lifecycle, Dispatcher& dispatcher, Estimator& estimator)
      : context_(context), lifecycle_(lifecycle), dispatcher_(dispatcher), estimator_(estimator) {}

  // REQUIRES: Dispatcher::Prepare was called, and nothing has changed since.
  void Answer(const ExplainTaskCommand& command);
  absl::StatusOr<ExplainReply> Explain(TaskId task);
  using ExplainBlocked = std::function<absl::StatusOr<std::vector<WaitReason>>(const Lifecycle::StoredTask&)>;
  void set_explain_blocked(ExplainBlocked explain) { explain_blocked_ = std::move(explain); }
  // Tells whether a dead workflow can be retried without naming a step.
  using CheckRetry = std::function<absl::Status(const Lifecycle::StoredTask&)>;
  void set_check_retry(CheckRetry check) { check_retry_ = std::move(check); }
  // The first reason that keeps a task that is available from being handed out, as text; empty: none.
  std::string WaitingReason(const Lifecycle::StoredTask& task);
  // Names the worker that holds a delivered task without having started it; empty once it has started.
  std::string WaitingReason(const Lease& lease) const;

 private:
  void AddSuspect(const Lifecycle::StoredTask& task, std::vector<WaitReason>* reasons) const;
  // All reasons but its turn. `tasks_before`: of its key, if it has one.
  std::vector<WaitReason> Reasons(const Lifecycle::StoredTask& task, Lane* lane, Time due, uint64_t tasks_before);
  void AddWorkers(const Lifecycle::StoredTask& task, const QueueState& queue, const Dispatcher::WorkersFor& workers,
                  std::vector<WaitReason>* reasons);
  void AddBusy(const Lifecycle::StoredTask& task, const Lane& lane, const Dispatcher::WorkersFor& workers,
               std::vector<WaitReason>* reasons);
  void AddKey(const Lifecycle::StoredTask& task, Lane* lane, uint64_t tasks_before, std::vector<WaitReason>* reasons);
  void AddMeters(const Lifecycle::StoredTask& task, const Lane& lane, std::vector<WaitReason>* reasons);
  // `until` 0 or kNever: it is to be resumed.
  WaitReason Paused(std::string text, Time until) const;
  std::string After(Time until) const;

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Dispatcher& dispatcher_;
  Estimator& estimator_;
  ExplainBlocked explain_blocked_;
  CheckRetry check_retry_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ANSWERS_EXPLAINER_H_

#ifndef PENSTOCK_WORKER_STEPS_STEP_CALL_H_
#define PENSTOCK_WORKER_STEPS_STEP_CALL_H_

#include <functional>
#include <list>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "worker/steps/journal.h"

namespace penstock::steps {

// One call of a step by the handler. Only the calling thread uses it.
class StepCall {
 public:
  StepCall(Journal& journal, const std::string& name, v1::StepKind kind, const StopScope& stop,
           std::vector<std::string> signal_cases = {});
  ~StepCall();
  StepCall(const StepCall&) = delete;
  StepCall& operator=(const StepCall&) = delete;

  // Claims the name for this run. The step is then as it was stored, or pending if it has to be applied.
  absl::Status Begin();
  absl::Status Apply(v1::ApplyStepRequest& request);
  // Precedes the user's code. Stores what a replay must know if that code has an effect.
  absl::Status EnterBody();
  absl::Status AwaitBackoff();
  // Waits for the step's turn in the history. `hold`: also waits this long for the handler to cancel the step.
  absl::Status AwaitOutcome(absl::Duration hold = absl::ZeroDuration());
  // AwaitOutcome for a step that ends at the broker. Returns the failure of a child.
  absl::Status AwaitSuccess();
  // Notes that the handler receives the step's error. `loss` is as in BodyError.
  void NoteFailure(std::string message, std::string loss, bool replayed);

  absl::Status RejectIf(const absl::Status& problem) { return journal_.connection.RejectIf(name(), problem); }
  const std::string& name() const { return open_.name; }
  const std::stop_token& stop() const { return open_.stop; }
  // The step as of the last call.
  v1::Step& step() { return step_; }
  Journal& journal() { return journal_; }

 private:
  absl::Status CheckMayStart() ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal_.mu);
  absl::Status Claim() ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal_.mu);
  absl::Status FollowStoredPath() ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal_.mu);
  void AwaitCancelledBodies() ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal_.mu);
  // A cancelled run can still register its cleanup.
  bool IsLastDefer() ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal_.mu);

  Journal& journal_;
  const ThreadScope scope_;
  OpenStep open_;
  std::list<OpenStep*>::iterator position_;  // once the name is claimed
  v1::Step step_;
  bool stored_ = false;
  const std::stop_callback<std::function<void()>> on_stop_;
};

absl::Status ChildFailedStatus(const std::string& step, const std::string& task_id, const v1::TaskError& error);
absl::Status FillChild(NewTask task, Connection& connection, v1::TaskSpec* spec);
StepValue TakeValue(v1::StepValue* value);
// FailedPrecondition, which rejects the task, if the child's result is unavailable.
absl::StatusOr<StepValue> TakeChildValue(const std::string& step, v1::StepValue* value);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_STEP_CALL_H_

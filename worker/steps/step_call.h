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

// What a call says about its step, besides the name.
struct StepShape {
  v1::StepKind kind = v1::STEP_KIND_UNSPECIFIED;
  std::string signal = {};                 // of a signal wait
  std::vector<v1::Step::Case> cases = {};  // of a select; only signals have a type
};

// One call of a step by the handler. Only the calling thread uses it.
class StepCall {
 public:
  StepCall(Journal& journal, const std::string& name, StepShape shape, std::stop_token stop);
  ~StepCall();
  StepCall(const StepCall&) = delete;
  StepCall& operator=(const StepCall&) = delete;

  // Claims the name for this run, and waits at the replay gate. The step is then as it was stored, or pending if it has
  // to be applied. `prepare` runs for a pending step before the gate; the step does not start if it fails.
  absl::Status Begin(const std::function<absl::Status()>& prepare = nullptr);
  absl::Status Apply(v1::ApplyStepRequest& request);
  // Precedes a body, or a map's further items. A stored map counts as called only from then on.
  void EnterBody();
  // `suspend`: even if the delay is short.
  absl::Status AwaitBackoff(bool suspend);
  // Waits for the step's turn in the history.
  absl::Status AwaitOutcome();
  // AwaitOutcome for a step that ends at the broker. Returns the failure of a child.
  absl::Status AwaitSuccess();
  // Notes that the handler receives the step's error. `loss` is as in BodyError. `expected`: the handler caused it.
  void NoteFailure(std::string message, std::string loss, bool expected = false);

  absl::Status StopIfInvalid(const absl::Status& problem) {
    return journal_.connection.StopIf(Stop::kInvalidStep, name(), problem);
  }
  absl::Status StopAsMismatch(const std::string& change);
  const std::string& name() const { return open_.name; }
  const std::stop_token& stop() const { return stop_; }
  // The step as of the last call.
  v1::Step& step() { return step_; }
  Journal& journal() { return journal_; }
  // Whether the outcome of its body must not be stored.
  bool discarded();

 private:
  void OnStopRequest();
  absl::Status RefuseCaller() ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal_.mu);
  absl::Status CheckMayStart() ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal_.mu);
  absl::Status Claim() ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal_.mu);
  absl::Status AwaitGate() ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal_.mu);
  // A cancelled run can still register its cleanup.
  bool IsLastDefer() ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal_.mu);

  Journal& journal_;
  const ThreadScope scope_;
  const StepShape shape_;
  const std::stop_token stop_;
  const std::stop_token run_stop_;
  OpenStep open_;
  std::list<OpenStep*>::iterator position_;  // once the name is claimed
  v1::Step step_;
  bool matched_ = false;  // other outcomes may be delivered during its requests
  const std::stop_callback<std::function<void()>> on_stop_;
  const std::stop_callback<std::function<void()>> on_run_stop_;
};

// InvalidArgument unless the broker would accept the name of a step or a patch.
absl::Status CheckStepName(const std::string& name);
absl::Status ChildFailedStatus(const std::string& step, const std::string& task_id, const v1::TaskError& error);
absl::Status FillChild(NewTask task, Connection& connection, v1::TaskSpec* spec);
StepValue TakeValue(v1::StepValue* value);
// A StoppedStatus if the child's result is unavailable. Halt the run with it once the handler reads the result.
absl::StatusOr<StepValue> TakeChildValue(const std::string& step, v1::StepValue* value);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_STEP_CALL_H_

#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_HANDLER_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_HANDLER_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/simulation/mixed/context.h"
#include "tests/simulation/mixed/files.h"
#include "tests/simulation/mixed/output.h"
#include "tests/simulation/mixed/specs.h"

namespace penstock::broker::mixed {

// One run of a task's handler, on a streaming or a pull worker. It continues if its worker loses the lease.
class Handler : public std::enable_shared_from_this<Handler> {
 public:
  // The worker sends `input`, and calls `accepted` if the broker acknowledges it without a refusal.
  using Report = std::function<void(SessionInput input, std::function<void()> accepted)>;

  Handler(Context& context, const Delivery& delivery,
          std::shared_ptr<const WorkerProcess> process = std::make_shared<WorkerProcess>());

  const v1::TaskSpec& spec() const { return spec_; }
  void Start(Report report);

 private:
  void RunPlain();
  void RunStep(size_t index);
  // Sends a start with a cost or `once`, and then stores the `run` step if its body may run.
  void StartBody(size_t index, const std::shared_ptr<v1::ApplyStepRequest>& run);
  void RunBody(size_t index, const std::shared_ptr<v1::ApplyStepRequest>& run);
  // Snoozes in the body of a step that may start only once.
  void TakeStartBack(const v1::ApplyStepRequest& run);
  void Send(const std::shared_ptr<v1::ApplyStepRequest>& request, const std::function<void(const Reply&)>& done);
  void Apply(size_t index, const std::shared_ptr<v1::ApplyStepRequest>& request);
  void OnStep(size_t index, const Reply& reply);
  // Sends a poll, and then applies the step again.
  void Poll(size_t index, const v1::ApplyStepResponse& last);
  void CheckReplay(const v1::Step& step);
  void ReportCost(uint64_t estimate);
  void OpenCallback();
  void FinishCallback(uint64_t id);
  void Suspend(const std::string& step);
  void End(OutcomeKind kind);
  void SendOutcome(OutcomeKind kind);

  Context& context_;
  const std::shared_ptr<const WorkerProcess> process_;
  RunOutput output_;
  RunFiles files_;
  v1::TaskSpec spec_;
  std::vector<HandlerStep> program_;
  Report report_;
  TaskOutcome outcome_;
  std::string result_;               // unique to this run
  std::vector<std::string> caught_;  // failed steps
  EnqueueCommand follow_up_;
};

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_HANDLER_H_

#ifndef PENSTOCK_TESTS_SIMULATION_WORKFLOWS_HANDLER_FIXTURE_H_
#define PENSTOCK_TESTS_SIMULATION_WORKFLOWS_HANDLER_FIXTURE_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/simulation/workflows/fixture.h"

namespace penstock::broker::flowsim {

// One running handler, whose worker follows the step protocol.
class HandlerFixture : public WorkflowFixture {
 protected:
  v1::ApplyStepResponse Send(const std::string& text) {
    const auto request = std::make_shared<v1::ApplyStepRequest>(FromText<v1::ApplyStepRequest>("origin {} " + text));
    return Expect<v1::ApplyStepResponse>(ApplyStepCommand{ticket_, task_, tokens_.at(task_), request});
  }
  v1::ReadStepsResponse Read(const std::string& results_from = "") {
    return Expect<v1::ReadStepsResponse>(GetStepsCommand{ticket_, task_, tokens_.at(task_), true, results_from});
  }
  v1::GetWorkflowResponse Workflow() {
    return Expect<v1::GetWorkflowResponse>(GetStepsCommand{ticket_, task_, std::nullopt});
  }
  void Signal(const std::string& name, const std::string& data = "") {
    SignalCommand signal;
    signal.ticket = ticket_;
    signal.task = task_;
    signal.name = name;
    signal.data = data;
    Expect<v1::SignalTaskResponse>(signal);
  }
  void Report(TaskOutcome outcome) {
    outcome.task = task_;
    outcome.token = tokens_.at(task_);
    SessionInput input;
    input.stream = stream_;
    input.outcomes.push_back(std::move(outcome));
    Do(input);
  }
  void Suspend(std::vector<std::string> steps) {
    TaskOutcome outcome;
    outcome.kind = OutcomeKind::kSnoozed;
    outcome.steps = std::make_shared<std::vector<std::string>>(std::move(steps));
    Report(outcome);
  }
  // Moves only the wall clock, so the worker keeps its session.
  void Pass(Span time) {
    driver_.BeAway(time);
    StateOf(task_);
  }
  absl::Status Retry(const std::string& from = "") { return Do(RetryWorkflowCommand{ticket_, task_, from}).status; }

  TaskId task_ = Enqueue("type: 'handler'");

 private:
  template <class Response>
  Response Expect(Command command) {
    const Reply reply = Do(std::move(command));
    EXPECT_EQ(reply.status, absl::OkStatus());
    return RunLog().Parse<Response>(reply);
  }
};

}  // namespace penstock::broker::flowsim

#endif  // PENSTOCK_TESTS_SIMULATION_WORKFLOWS_HANDLER_FIXTURE_H_

#ifndef PENSTOCK_TESTS_SIMULATION_WORKFLOWS_FIXTURE_H_
#define PENSTOCK_TESTS_SIMULATION_WORKFLOWS_FIXTURE_H_

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "google/protobuf/text_format.h"
#include "gtest/gtest.h"
#include "tests/simulation/workflows/run_log.h"
#include "tests/simulation/workflows/specs.h"
#include "tests/support/core_driver.h"

namespace penstock::broker::flowsim {

// A core without young keys, and a worker that takes the types "leaf" and "handler" from queue "a".
class WorkflowFixture : public ::testing::Test {
 protected:
  explicit WorkflowFixture(uint32_t credit = 100) {
    driver_.set_check_every(1);
    OpenSessionCommand open;
    open.stream = stream_;
    open.session_id = "session";
    open.queues = {"a"};
    open.types = {{"leaf", 0}, {"handler", 0}};
    open.concurrency = 100;
    open.durable_steps = true;
    Do(open);
    SessionInput input;
    input.stream = stream_;
    input.credit = credit;
    Do(input);
  }

  static CoreOptions Options() {
    CoreOptions options;
    options.young_bytes = 0;
    return options;
  }
  template <class Message>
  static Message FromText(const std::string& text) {
    Message message;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &message)) << text;
    return message;
  }

  // Runs the core until it is idle, and returns the command's reply, if any.
  Reply Do(Command command) {
    Effects effects = driver_.Step(std::move(command));
    while (driver_.core().next_deadline().wall <= driver_.now().wall) AppendEffects(driver_.Step(), &effects);
    for (const SessionMessage& message : effects.session_messages) {
      for (const Delivery& delivery : message.deliveries) {
        delivered_.push_back(delivery.task);
        tokens_[delivery.task] = delivery.token;
      }
    }
    for (const Reply& reply : effects.replies) replies_[reply.ticket] = reply;
    return effects.replies.empty() ? Reply() : effects.replies.front();
  }
  TaskId Enqueue(const std::string& text) {
    const Reply reply = Do(EnqueueOf(ticket_, FromText<v1::TaskSpec>("queue: 'a' " + text)));
    return std::get<EnqueueReply>(reply.value).results.front().task;
  }
  void Apply(TaskId task, const std::string& text) {
    const auto request = std::make_shared<v1::ApplyStepRequest>(FromText<v1::ApplyStepRequest>(text));
    EXPECT_EQ(Do(ApplyStepCommand{ticket_, task, tokens_.at(task), request}).status, absl::OkStatus());
  }
  // `text` is the result, or the step to suspend on.
  void End(TaskId task, OutcomeKind kind, const std::string& text = "") {
    SessionInput input;
    input.stream = stream_;
    TaskOutcome& outcome = input.outcomes.emplace_back();
    outcome.task = task;
    outcome.token = tokens_.at(task);
    outcome.kind = kind;
    outcome.result = text;
    if (kind == OutcomeKind::kSnoozed) outcome.steps = std::make_shared<std::vector<std::string>>(1, text);
    Do(input);
  }
  State StateOf(TaskId task) { return std::get<TaskReply>(Do(GetTaskCommand{ticket_, task}).value).snapshot.state; }
  v1::Step StepOf(TaskId task, int number) {
    return RunLog().Parse<v1::GetWorkflowResponse>(Do(GetStepsCommand{ticket_, task, std::nullopt})).steps().at(number);
  }

  CoreDriver driver_{Options()};
  const Ticket stream_ = driver_.NewTicket();
  const Ticket ticket_ = driver_.NewTicket();
  std::vector<TaskId> delivered_;
  std::map<TaskId, FencingToken> tokens_;
  std::map<Ticket, Reply> replies_;  // the latest of each ticket
};

}  // namespace penstock::broker::flowsim

#endif  // PENSTOCK_TESTS_SIMULATION_WORKFLOWS_FIXTURE_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "penstock/v1/workflow_service.pb.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class SignalWithStartTest : public SessionFixture {
 protected:
  EnqueueCommand Message(const std::string& text) {
    EnqueueCommand command = MakeEnqueue("unique_key { key: 'ann' }");
    command.signals.push_back({0, "message", text, ""});
    return command;
  }

  TaskId SendMessage(const std::string& text) {
    return std::get<EnqueueReply>(Do(Message(text)).value).results.at(0).task;
  }

  // Lets the running task read one signal, and returns its value.
  std::string Read(TaskId task) {
    const auto request = std::make_shared<v1::ApplyStepRequest>(
        FromText<v1::ApplyStepRequest>("name: 'wait' signal { name: 'message' }"));
    const Reply reply = Do(ApplyStepCommand{driver_.NewTicket(), task, tokens_.at(task), request});
    v1::ApplyStepResponse response;
    EXPECT_TRUE(response.ParseFromString(std::get<WorkflowReply>(reply.value).response));
    return response.step().result().data();
  }
};

TEST_F(SignalWithStartTest, AnEnqueueInTheCommitOfTheHoldersCompletionLosesNoSignal) {
  const TaskId holder = SendMessage("first");
  EXPECT_EQ(Delivered(), Tasks{holder});
  EXPECT_EQ(Read(holder), "first");
  EXPECT_EQ(SendMessage("second"), holder);

  std::vector<Command> batch;
  batch.emplace_back(OnStream(Outcome(holder, OutcomeKind::kCompleted)));
  batch.emplace_back(Message("third"));
  ApplyTogether(std::move(batch));

  for (const char* expected : {"second", "third"}) {
    const Tasks delivered = Delivered();
    ASSERT_EQ(delivered.size(), 1) << expected;
    EXPECT_EQ(Read(delivered[0]), expected);
    Complete(delivered[0]);
  }
  EXPECT_EQ(Delivered(), Tasks{});
}

}  // namespace
}  // namespace penstock::broker::mixed

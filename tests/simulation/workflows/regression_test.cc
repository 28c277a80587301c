#include "tests/simulation/workflows/fixture.h"

namespace penstock::broker::flowsim {
namespace {

using WorkflowRegressionTest = WorkflowFixture;

TEST_F(WorkflowRegressionTest, FanOutThatFailsFastFailsItsGraph) {
  const TaskId root = Enqueue(R"(payload: '[1,2]' workflow { name: 'g' fail_fast: true
      steps { name: 'each' for_each: '$input' task { type: 'leaf' } } })");
  End(delivered_.at(0), OutcomeKind::kRejected);
  End(delivered_.at(1), OutcomeKind::kCancelled);
  EXPECT_EQ(StateOf(root), State::kDead);
  EXPECT_EQ(StepOf(root, 0).state(), v1::STEP_STATE_FAILED);
  EXPECT_EQ(StepOf(root, 0).task_id(), delivered_.at(0).ToString());
}

TEST_F(WorkflowRegressionTest, RedriveCannotUndoTheFailureThatCancelledOtherSteps) {
  const TaskId root = Enqueue(R"(payload: '[1,2]' workflow { name: 'g' fail_fast: true
      steps { name: 'each' for_each: '$input' when: WHEN_ALWAYS task { type: 'leaf' } }
      steps { name: 'wait' signal: 'go' } })");
  End(delivered_.at(0), OutcomeKind::kRejected);
  EXPECT_EQ(StepOf(root, 1).state(), v1::STEP_STATE_CANCELLED);
  EXPECT_TRUE(absl::IsFailedPrecondition(Do(RetryTaskCommand{ticket_, delivered_.at(0)}).status));
  End(delivered_.at(1), OutcomeKind::kCompleted);
  EXPECT_EQ(StateOf(root), State::kDead);
}

TEST_F(WorkflowRegressionTest, FanOutContinuesIfTasksBehindItsFifoKeyFillTheQueue) {
  const TaskId root = Enqueue(R"(key: 'k' workflow { name: 'g'
      steps { name: 'split' task { type: 'leaf' } }
      steps { name: 'each' for_each: 'split' task { type: 'leaf' } } })");
  const TaskId next = Enqueue("key: 'k' type: 'leaf'");
  QueueSettingsChange limit;
  limit.max_waiting = 1;
  Do(QueueCommand{ticket_, QueueVerb::kUpdate, "a", limit});
  End(delivered_.at(0), OutcomeKind::kCompleted, "[1,2]");
  for (uint32_t children = 1; children <= 2; ++children) {
    ASSERT_EQ(StepOf(root, 1).children(), children);
    End(delivered_.back(), OutcomeKind::kCompleted);
  }
  EXPECT_EQ(delivered_.back(), next);
}

TEST_F(WorkflowRegressionTest, WorkflowOfADeletedQueueIsNotFoundBeforeTheJanitorRuns) {
  const TaskId root = Enqueue("workflow { name: 'g' steps { name: 'wait' signal: 'go' } }");
  std::vector<Command> commands;
  commands.emplace_back(QueueCommand{ticket_, QueueVerb::kDelete, "a", {}, /*force=*/true});
  commands.emplace_back(GetStepsCommand{ticket_, root, std::nullopt});
  EXPECT_TRUE(absl::IsNotFound(driver_.Step(commands).replies.at(1).status));
}

}  // namespace
}  // namespace penstock::broker::flowsim

#include "tests/simulation/workflows/handler_fixture.h"

namespace penstock::broker::flowsim {
namespace {

using StepHistoryTest = HandlerFixture;

TEST_F(StepHistoryTest, StepsAreNumberedInTheOrderInWhichTheyEnded) {
  Send("name: 'slow' call { type: 'leaf' }");
  Send("name: 'sleep' sleep { seconds: 2 }");
  Send("name: 'fast' call { type: 'leaf' }");
  End(delivered_.at(2), OutcomeKind::kCompleted);
  Pass(3 * kSecond);
  End(delivered_.at(1), OutcomeKind::kCompleted);
  EXPECT_EQ(Send("name: 'run' run {}").step().sequence(), 4u);
  const auto history = Send("poll {}").ended();
  std::string names;
  for (const v1::Step& step : history) names += step.name() + " ";
  EXPECT_EQ(names, "fast sleep slow run ");
}

TEST_F(StepHistoryTest, LoserOfARaceLeavesItsSignalToTheNextWait) {
  Send("name: 'message-0' signal { name: 'message' }");
  Send("name: 'stop-0' signal { name: 'stop' }");
  Suspend({"message-0", "stop-0"});
  Signal("message");
  Signal("stop", "now");
  EXPECT_EQ(Read().steps(1).state(), v1::STEP_STATE_RUNNING);
  EXPECT_TRUE(Send("name: 'stop-1' signal { name: 'stop' }").history().signal_available());
  EXPECT_EQ(Send("poll { seen: 0 waits: 'stop-0' }").ended_size(), 1) << "a worker that is behind takes nothing";
  for (int repeat = 0; repeat < 2; ++repeat) {
    const v1::Step taken = Send("poll { seen: 1 waits: ['stop-1', 'stop-0'] }").ended().at(0);
    EXPECT_EQ(taken.name(), "stop-1");
    EXPECT_EQ(taken.result().data(), "now");
  }
}

TEST_F(StepHistoryTest, SignalThatArrivedInTimeWinsEvenIfTheWorkerIsLate) {
  Send("name: 'deadline' sleep { seconds: 2 }");
  Send("name: 'approval' signal { name: 'ok' timeout { seconds: 1 } }");
  Signal("ok");
  Pass(3 * kSecond);
  EXPECT_EQ(Read().history().last_sequence(), 0u);
  const auto history = Send("poll { waits: 'approval' }").ended();
  ASSERT_EQ(history.size(), 2);
  EXPECT_EQ(history[0].name(), "approval");
  EXPECT_FALSE(history[0].timed_out());
}

TEST_F(StepHistoryTest, WaitThatAnOlderWorkerLeftOutTakesNoSignal) {
  Apply(task_, "name: 'abandoned' signal { name: 'go' }");
  Apply(task_, "name: 'used' signal { name: 'go' }");
  Suspend({"used"});
  Signal("go");
  EXPECT_EQ(StepOf(task_, 1).state(), v1::STEP_STATE_COMPLETED);
}

TEST_F(StepHistoryTest, SelectStoresItsWinnerAndCancelsTheRest) {
  Send(R"(name: 'first' select { cases { name: 'no' signal: 'no' } cases { name: 'yes' signal: 'yes' }
          cases { name: 'child' call { type: 'unhandled' } } cases { name: 'late' sleep { seconds: 9 } } })");
  const std::string value(600, 'x');
  Signal("yes", value);
  Signal("no");
  Suspend({"first"});
  const v1::ReadStepsResponse replay = Read();
  ASSERT_EQ(replay.steps_size(), 1);
  EXPECT_EQ(replay.steps(0).winner(), "yes");
  EXPECT_EQ(replay.steps(0).result().data(), value);
  EXPECT_EQ(Workflow().unread_signals().at(0).name(), "no");
  EXPECT_EQ(StateOf(TaskId::Parse(StepOf(task_, 3).task_id()).value()), State::kCancelled);
  End(task_, OutcomeKind::kRejected);
  ASSERT_TRUE(Retry().ok());
  EXPECT_EQ(StepOf(task_, 4).state(), v1::STEP_STATE_CANCELLED);
}

TEST_F(StepHistoryTest, RetryRunsASelectAgainWhoseChildFailed) {
  const std::string select =
      "name: 's' select { cases { name: 'child' call { type: 'leaf' } } cases { name: 'go' signal: 'go' } }";
  Send(select);
  Suspend({"s"});
  const TaskId child = delivered_.at(1);
  End(child, OutcomeKind::kRejected);
  EXPECT_EQ(Read().steps(0).task_id(), child.ToString());
  End(task_, OutcomeKind::kRejected);
  ASSERT_TRUE(Retry().ok());
  EXPECT_EQ(Send(select).step().state(), v1::STEP_STATE_RUNNING);
  End(child, OutcomeKind::kCompleted, "7");
  EXPECT_EQ(Read().steps(0).result().data(), "7");
}

TEST_F(StepHistoryTest, OnlyAHandledFailureOutlastsItsRun) {
  Send("name: 'book' run { error { type: 'Down' } result { data: 'state' } }");
  Send("name: 'refund' start {} handled: 'book'");
  Send("name: 'refund' run { error { type: 'Busy' } }");
  End(task_, OutcomeKind::kReleased);
  const v1::ReadStepsResponse replay = Read();
  EXPECT_TRUE(replay.steps(0).handled());
  EXPECT_EQ(replay.steps(0).result().data(), "state");
  EXPECT_EQ(replay.steps(1).state(), v1::STEP_STATE_PENDING);
  End(task_, OutcomeKind::kRejected);
  ASSERT_TRUE(Retry().ok());
  EXPECT_EQ(Read().steps(0).state(), v1::STEP_STATE_FAILED);
}

TEST_F(StepHistoryTest, RetryKeepsAChildFailureThatAnOlderWorkerCompensated) {
  Apply(task_, "name: 'ship' call { type: 'leaf' }");
  End(delivered_.at(1), OutcomeKind::kRejected);
  Apply(task_, "name: 'refund' run {}");
  TaskOutcome raised_again;
  raised_again.kind = OutcomeKind::kRejected;
  raised_again.child_failed = true;
  Report(raised_again);
  EXPECT_TRUE(absl::IsFailedPrecondition(Do(RetryTaskCommand{ticket_, delivered_.at(1)}).status));
  ASSERT_TRUE(Retry().ok());
  EXPECT_EQ(StepOf(task_, 0).state(), v1::STEP_STATE_FAILED);
}

TEST_F(StepHistoryTest, StepFailsOnlyAfterItsOwnAttempts) {
  const std::string failure = "name: 's' run { error { type: 'Down' } retry_policy { max_attempts: 2 jitter: 0 } ";
  for (int repeat = 0; repeat < 2; ++repeat) {
    const v1::Step step = Send(failure + "attempt: 1 }").step();
    EXPECT_EQ(step.state(), v1::STEP_STATE_PENDING);
    EXPECT_EQ(step.retry_delay().seconds(), 1);
  }
  Suspend({"s"});
  EXPECT_EQ(StateOf(task_), State::kBlocked);
  Pass(2 * kSecond);
  EXPECT_EQ(Send(failure + "attempt: 2 }").step().sequence(), 1u);
  End(task_, OutcomeKind::kReleased);
  EXPECT_EQ(Read().steps(0).state(), v1::STEP_STATE_FAILED);
  End(task_, OutcomeKind::kRejected);
  ASSERT_TRUE(Retry().ok());
  EXPECT_EQ(Read().steps(0).attempts(), 0u);
}

}  // namespace
}  // namespace penstock::broker::flowsim

#include "tests/simulation/workflows/handler_fixture.h"

namespace penstock::broker::flowsim {
namespace {

class DeferredStepTest : public HandlerFixture {
 protected:
  DeferredStepTest() {
    task_ = Enqueue("type: 'handler' life_timeout { seconds: 5 }");
    Send("name: 'charge' run {}");
    Send("name: 'refund' deferred { type: 'leaf' payload: '" + std::string(600, 'x') + "' }");
    Send("name: 'release' deferred { type: 'leaf' }");
    Send("name: 'wait' signal { name: 'go' }");
    delivered_.clear();
  }

  // The first cleanup task fails, which must not stop the second.
  void ExpectCleanupAndThen(State end) {
    for (const int step : {2, 1}) {
      EXPECT_EQ(StateOf(task_), State::kBlocked);
      ASSERT_EQ(std::ssize(delivered_), 3 - step);
      EXPECT_EQ(StepOf(task_, step).task_id(), delivered_.back().ToString());
      End(delivered_.back(), step == 2 ? OutcomeKind::kRejected : OutcomeKind::kCompleted);
    }
    EXPECT_EQ(StateOf(task_), end);
  }
};

TEST_F(DeferredStepTest, IsSkippedAfterASuccess) {
  EXPECT_EQ(StepOf(task_, 1).state(), v1::STEP_STATE_PENDING);
  End(task_, OutcomeKind::kCompleted);
  EXPECT_TRUE(delivered_.empty());
  EXPECT_EQ(StepOf(task_, 1).state(), v1::STEP_STATE_SKIPPED);
}

TEST_F(DeferredStepTest, RunsAfterATimeout) {
  Suspend({"wait"});
  Pass(10 * kSecond);
  ExpectCleanupAndThen(State::kDead);
}

TEST_F(DeferredStepTest, RunsAfterRepeatedCancellationsAndCanBeRedriven) {
  Suspend({"wait"});
  for (int repeat = 0; repeat < 2; ++repeat) Do(CancelTaskCommand{ticket_, task_, ""});
  ExpectCleanupAndThen(State::kCancelled);
  EXPECT_TRUE(Do(RetryTaskCommand{ticket_, delivered_.at(0)}).status.ok());
  EXPECT_EQ(StateOf(delivered_.at(0)), State::kRunning);
}

TEST_F(DeferredStepTest, RetryMustRepeatTheUndoneWork) {
  End(task_, OutcomeKind::kRejected);
  ExpectCleanupAndThen(State::kDead);
  EXPECT_TRUE(absl::IsFailedPrecondition(Retry()));
  EXPECT_TRUE(absl::IsFailedPrecondition(Retry("release")));
  EXPECT_TRUE(absl::IsFailedPrecondition(Do(RetryTaskCommand{ticket_, task_}).status));
  ASSERT_TRUE(Retry("charge").ok());
  EXPECT_TRUE(Read().steps().empty());
}

}  // namespace
}  // namespace penstock::broker::flowsim

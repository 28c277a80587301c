#include <memory>
#include <string>

#include "broker/model/throttle.h"
#include "penstock/v1/workflow_service.pb.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

// Tasks have a run timeout of 10 s, so the broker takes them back 40 to 50 s after they have started.
class TimeoutTest : public SessionFixture {
 protected:
  static constexpr Span kWithinGrace = 39 * kSecond;
  static constexpr Span kSlack = 11 * kSecond;

  TaskId Deliver(const std::string& options = "") {
    const TaskId task = Enqueue("run_timeout { seconds: 10 } " + options);
    EXPECT_EQ(Delivered(), Tasks{task});
    return task;
  }

  // The tasks whose lease the worker was told to have lost, since the last call.
  Tasks Lost() {
    Tasks lost;
    for (const Refusal& refusal : std::exchange(refusals_, {})) {
      EXPECT_EQ(refusal.reason, RefusalReason::kStaleLease);
      lost.push_back(refusal.task);
    }
    return lost;
  }

  void ExpectLostAfter(Span duration, TaskId task) {
    Wait(duration);
    EXPECT_EQ(Lost(), Tasks{});
    Wait(kSlack);
    EXPECT_EQ(Lost(), Tasks{task});
  }

  void ExpectTimedOutOnce(TaskId task) {
    const CensusTask stored = Get(task);
    ASSERT_EQ(stored.attempts.size(), 1u);
    EXPECT_EQ(stored.attempts[0].outcome(), v1::ATTEMPT_OUTCOME_FAILED);
    EXPECT_EQ(stored.attempts[0].error_type(), "timeout");
  }

  const std::string once_ = "retry_policy { max_attempts: 1 } ";
};

TEST_F(TimeoutTest, FreesTheKeyAndTheThrottleSlotAndRefusesALateOutcome) {
  const auto change = std::make_shared<ThrottleChange>();
  change->max_running = 1;
  Do(ThrottleCommand{{}, ThrottleVerb::kCreate, "one", change});
  const TaskId task = Deliver(once_ + "key: 'k'");
  const TaskId next = Enqueue("key: 'k'");
  Start(task);
  ExpectLostAfter(kWithinGrace, task);
  ExpectTimedOutOnce(task);
  EXPECT_EQ(Delivered(), Tasks{next});
  Complete(task);
  EXPECT_EQ(Lost(), Tasks{task});
  EXPECT_EQ(Get(task).state, State::kDead);
}

TEST_F(TimeoutTest, RetriesAfterTheBackoff) {
  const TaskId task = Deliver("retry_policy { initial_backoff { seconds: 60 } jitter: 0 }");
  Start(task);
  ExpectLostAfter(kWithinGrace, task);
  EXPECT_EQ(Get(task).state, State::kRetryable);
  Wait(kMinute);
  EXPECT_EQ(Delivered(), Tasks{task});
}

TEST_F(TimeoutTest, AStepRestartsTheTimeoutAndTheGracePeriod) {
  const TaskId task = Deliver(once_);
  Start(task);
  for (const char* name : {"a", "b"}) {
    Wait(kWithinGrace);
    const auto request = std::make_shared<v1::ApplyStepRequest>();
    request->set_name(name);
    request->mutable_run();
    Do(ApplyStepCommand{{}, task, tokens_.at(task), request});
  }
  ExpectLostAfter(kWithinGrace, task);
  ExpectTimedOutOnce(task);
}

TEST_F(TimeoutTest, EnforcesTheLifeTimeout) {
  const TaskId task = Enqueue("life_timeout { seconds: 10 }");
  ExpectLostAfter(kWithinGrace, task);
  EXPECT_EQ(Get(task).record.dead_reason(), v1::DEAD_REASON_TIMED_OUT);
}

TEST_F(TimeoutTest, EndsATaskWhoseCancellationWasIgnored) {
  const TaskId task = Deliver();
  Do(CancelTaskCommand{{}, task, ""});
  ExpectLostAfter(kWithinGrace, task);
  EXPECT_EQ(Get(task).state, State::kCancelled);
}

TEST_F(TimeoutTest, WithoutStartsTheOldestDeliveriesAreRunning) {
  concurrency_ = 1;
  Connect(/*resume=*/true);
  const TaskId first = Deliver(once_);
  const TaskId second = Deliver(once_);
  Wait(20 * kSecond);
  Complete(first);
  ExpectLostAfter(kWithinGrace - 5 * kSecond, second);
  ExpectTimedOutOnce(second);
}

TEST_F(TimeoutTest, WithoutStartsADeliveryBehindAHungHandlerUsesNoAttempt) {
  concurrency_ = 1;
  Connect(/*resume=*/true);
  const TaskId first = Deliver(once_);
  const TaskId second = Deliver(once_);
  ExpectLostAfter(kWithinGrace, first);
  ExpectLostAfter(kWithinGrace - 10 * kSecond, second);
  EXPECT_EQ(Delivered(), Tasks{second});
  EXPECT_TRUE(Get(second).attempts.empty());
}

TEST_F(TimeoutTest, PrefetchedTimeDoesNotCount) {
  concurrency_ = 1;
  Connect(/*resume=*/true);
  const TaskId first = Enqueue();
  Start(Delivered().at(0));
  const TaskId second = Deliver(once_);
  Wait(2 * kMinute);
  Complete(first);
  Wait(20 * kSecond);
  Start(second);
  ExpectLostAfter(kWithinGrace, second);
}

TEST_F(TimeoutTest, ADeliveryThatNeverStartsUsesNoAttempt) {
  const TaskId first = Deliver();
  Start(first);
  Complete(first);
  const TaskId task = Deliver(once_);
  ExpectLostAfter(kWithinGrace, task);
  EXPECT_EQ(Delivered(), Tasks{task});
  EXPECT_TRUE(Get(task).attempts.empty());
}

TEST_F(TimeoutTest, DowntimeDoesNotCount) {
  const TaskId task = Deliver(once_);
  Start(task);
  Wait(30 * kSecond);
  driver_.BeAway(kHour);
  Restart({task});
  ExpectLostAfter(kWithinGrace, task);
  ExpectTimedOutOnce(task);
}

TEST_F(TimeoutTest, AFreezeDoesNotUseUpTheGracePeriod) {
  const TaskId task = Deliver();
  Start(task);
  driver_.BeAway(kHour);
  Wait(25 * kSecond);
  Complete(task);
  EXPECT_EQ(Get(task).state, State::kCompleted);
}

TEST_F(TimeoutTest, ResumingTheSessionDoesNotPostponeIt) {
  const TaskId task = Deliver(once_);
  for (int i = 0; i < 12; ++i) {
    Connect(/*resume=*/true, {task});
    Wait(4 * kSecond);
  }
  ExpectTimedOutOnce(task);
}

TEST_F(TimeoutTest, ARunningTaskKeepsTheTimeoutOfItsDelivery) {
  const TaskId task = Enqueue();
  Start(task);
  QueueCommand update{{}, QueueVerb::kUpdate, "q", {}};
  update.settings.run_timeout = kSecond;
  Do(update);
  Wait(2 * kMinute);
  EXPECT_EQ(Get(task).state, State::kRunning);
}

TEST_F(TimeoutTest, ALibraryHasTimeToKillItsHandler) {
  is_library_ = true;
  Connect(/*resume=*/true);
  const TaskId task = Deliver(once_);
  Start(task);
  ExpectLostAfter(15 * kMinute + 9 * kSecond, task);
}

}  // namespace
}  // namespace penstock::broker::mixed

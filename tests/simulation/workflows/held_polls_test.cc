#include <memory>
#include <string>
#include <utility>

#include "tests/simulation/workflows/handler_fixture.h"

namespace penstock::broker::flowsim {
namespace {

class HeldPollTest : public HandlerFixture {
 protected:
  // Sends a poll with `hold`, and returns whether the broker holds it.
  bool Hold(const std::string& fields) {
    held_ = driver_.NewTicket();
    const auto request =
        std::make_shared<v1::ApplyStepRequest>(FromText<v1::ApplyStepRequest>("poll { hold: true " + fields + " }"));
    Do(ApplyStepCommand{held_, task_, tokens_.at(task_), request});
    return IsHeld();
  }
  bool IsHeld() const { return !replies_.contains(held_); }
  v1::ApplyStepResponse HeldResponse() {
    EXPECT_EQ(replies_.at(held_).status, absl::OkStatus());
    return RunLog().Parse<v1::ApplyStepResponse>(replies_.at(held_));
  }
  void StoreRuns(int count) {
    for (int i = 0; i < count; ++i) Send("name: 'run-" + std::to_string(i) + "' run {}");
  }
  void HoldForChild() {
    Send("name: 'child' call { type: 'leaf' }");
    ASSERT_TRUE(Hold("waits: 'child'"));
  }
  void ExpectNoOutcome() {
    ASSERT_FALSE(IsHeld());
    EXPECT_EQ(HeldResponse().ended_size(), 0);
  }

  Ticket held_;
};

TEST_F(HeldPollTest, EndOfAChildIsTheResponse) {
  EXPECT_TRUE(Send("name: 'child' call { type: 'leaf' }").history().can_hold());
  ASSERT_TRUE(Hold("waits: 'child'"));
  End(delivered_.at(1), OutcomeKind::kCompleted, "done");
  ASSERT_FALSE(IsHeld());
  EXPECT_EQ(HeldResponse().ended().at(0).result().data(), "done");
  EXPECT_TRUE(HeldResponse().history().can_hold());
}

TEST_F(HeldPollTest, ShortSleepOfASelectIsHeldUntilItEnds) {
  Send("name: 'first' select { cases { name: 'go' signal: 'go' } cases { name: 'late' sleep { nanos: 500000000 } } }");
  ASSERT_TRUE(Hold("waits: 'first'"));
  EXPECT_LE(driver_.core().next_deadline().wall, driver_.now().wall + 500 * kMilli);
  Pass(499 * kMilli);
  EXPECT_TRUE(IsHeld());
  Pass(kMilli);
  ASSERT_FALSE(IsHeld());
  EXPECT_EQ(HeldResponse().ended().at(0).winner(), "late");
}

TEST_F(HeldPollTest, LongWaitsAreNotHeld) {
  Send("name: 'sleep' sleep { seconds: 2 }");
  Send("name: 'go' signal { name: 'go' }");
  EXPECT_FALSE(Hold("waits: ['sleep', 'go']"));
}

TEST_F(HeldPollTest, SignalOfALongWorkflowIsTaken) {
  StoreRuns(19);
  Send("name: 'go' signal { name: 'go' }");
  ASSERT_TRUE(Hold("seen: 19 waits: 'go'"));
  Signal("other");
  EXPECT_TRUE(IsHeld());
  Signal("go", "now");
  ASSERT_FALSE(IsHeld());
  EXPECT_EQ(HeldResponse().ended().at(0).result().data(), "now");
}

TEST_F(HeldPollTest, LaterRequestEndsTheHoldSoThatItTakesNoSignal) {
  StoreRuns(19);
  Send("name: 'go' signal { name: 'go' }");
  ASSERT_TRUE(Hold("seen: 19 waits: 'go'"));
  const auto sleep =
      std::make_shared<v1::ApplyStepRequest>(FromText<v1::ApplyStepRequest>("name: 's' sleep { seconds: 9 }"));
  Do(ApplyStepCommand{ticket_, task_, tokens_.at(task_), sleep});
  ExpectNoOutcome();
  Signal("go");
  EXPECT_EQ(Workflow().unread_signals_size(), 1);
}

TEST_F(HeldPollTest, HoldGrowsWithTheJournal) {
  StoreRuns(9);
  Send("name: 'child' call { type: 'leaf' }");
  ASSERT_TRUE(Hold("seen: 9 waits: 'child'"));
  Pass(1'099 * kMilli);
  EXPECT_TRUE(IsHeld());
  Pass(kMilli);
  ExpectNoOutcome();
}

TEST_F(HeldPollTest, JumpPastTheHoldEndsItWithTheOutcomesThatAreDue) {
  HoldForChild();
  Pass(kMinute);
  ExpectNoOutcome();
  Send("name: 'nap' sleep { nanos: 500000000 }");
  ASSERT_TRUE(Hold("waits: 'nap'"));
  Pass(kMinute);
  ASSERT_FALSE(IsHeld());
  EXPECT_EQ(HeldResponse().ended().at(0).name(), "nap");
}

TEST_F(HeldPollTest, SettingTheSystemClockDoesNotChangeTheHold) {
  for (const Span jump : {-kHour, 2 * kHour}) {
    HoldForChild();
    driver_.MoveWallClock(jump);
    Pass(1'009 * kMilli);
    EXPECT_TRUE(IsHeld());
    Pass(kMilli);
    ExpectNoOutcome();
  }
}

TEST_F(HeldPollTest, SkipOfTheTestClockEndsTheHold) {
  HoldForChild();
  CoreNow now = driver_.now();
  now.follows_skip = true;
  for (const Reply& reply : driver_.core().Step({}, now).effects.replies) replies_[reply.ticket] = reply;
  ExpectNoOutcome();
}

TEST_F(HeldPollTest, EachSessionHas500Holds) {
  driver_.set_check_every(0);
  OpenSessionCommand open;
  open.stream = driver_.NewTicket();
  open.session_id = "large";
  open.queues = {"a"};
  open.types = {{"large", 0}};
  open.concurrency = 600;
  open.durable_steps = true;
  Do(open);
  SessionInput input;
  input.stream = open.stream;
  input.credit = 600;
  Do(input);
  const TaskId of_other_session = task_;
  const auto nap = [this] { return Send("name: 'nap' sleep { nanos: 500000000 }").history().can_hold(); };
  for (int held = 0; held < 500; ++held) {
    task_ = Enqueue("type: 'large'");
    ASSERT_TRUE(nap());
    ASSERT_TRUE(Hold("waits: 'nap'"));
  }
  const TaskId last = std::exchange(task_, Enqueue("type: 'large'"));
  EXPECT_FALSE(nap());
  EXPECT_FALSE(Hold("waits: 'nap'"));
  Do(CancelTaskCommand{ticket_, last, ""});
  EXPECT_TRUE(Hold("waits: 'nap'"));
  task_ = of_other_session;
  EXPECT_TRUE(nap());
  EXPECT_TRUE(Hold("waits: 'nap'"));
}

TEST_F(HeldPollTest, HoldDoesNotUseUpTheRunTimeout) {
  task_ = Enqueue("type: 'handler' run_timeout { seconds: 1 }");
  Send("name: 'child' call { type: 'leaf' }");
  EXPECT_FALSE(Hold("waits: 'child'"));
}

TEST_F(HeldPollTest, UndeliveredTaskEndsTheHold) {
  HoldForChild();
  Enqueue("type: 'unhandled'");
  ExpectNoOutcome();
  EXPECT_FALSE(Read().history().can_hold());
  EXPECT_FALSE(Hold("waits: 'child'"));
}

TEST_F(HeldPollTest, LastFreeSlotEndsTheHold) {
  HoldForChild();
  for (int running = 2; running < 99; ++running) Enqueue("type: 'leaf'");
  EXPECT_TRUE(IsHeld());
  Enqueue("type: 'leaf'");
  ExpectNoOutcome();
}

TEST_F(HeldPollTest, MovedTaskIsNotHeld) {
  Send("name: 'nap' sleep { nanos: 500000000 }");
  ASSERT_EQ(Do(SetReleaseCommand{ticket_, task_, "v2"}).status, absl::OkStatus());
  EXPECT_FALSE(Hold("waits: 'nap'"));
}

TEST_F(HeldPollTest, DrainEndsTheHold) {
  HoldForChild();
  SessionInput input;
  input.stream = stream_;
  input.draining = true;
  Do(input);
  ExpectNoOutcome();
}

TEST_F(HeldPollTest, CancellationEndsTheHold) {
  HoldForChild();
  CancelTaskCommand cancel;
  cancel.ticket = ticket_;
  cancel.task = task_;
  Do(cancel);
  ExpectNoOutcome();
}

TEST_F(HeldPollTest, EndOfTheLeaseAbortsThePoll) {
  HoldForChild();
  Suspend({"child"});
  ASSERT_FALSE(IsHeld());
  EXPECT_TRUE(absl::IsAborted(replies_.at(held_).status));
}

TEST_F(HeldPollTest, StoppingBrokerEndsTheHold) {
  HoldForChild();
  driver_.core().StopDispatch();
  StateOf(task_);
  ExpectNoOutcome();
}

}  // namespace
}  // namespace penstock::broker::flowsim

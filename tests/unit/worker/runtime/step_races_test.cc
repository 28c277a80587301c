// Durable handlers with their own threads and timers.

#include <future>
#include <latch>
#include <thread>

#include "tests/unit/worker/runtime/steps_fixture.h"

namespace penstock::steps_test {

TEST_F(DurableStepsTest, NativeTimeoutAroundAWaitWinsAgainInAReplay) {
  Start([&](TaskContext& context) {
    std::stop_source stop;
    auto early = std::async(std::launch::async, [&] {
      return context.WithStopToken(stop.get_token()).WaitForSignal("early", {.signal = "go"});
    });
    EXPECT_EQ(early.wait_for(std::chrono::milliseconds(100)), std::future_status::timeout);
    stop.request_stop();
    return context.WaitForSignal("go").status();
  });
  Wake();
  EXPECT_EQ(End(), "completed");
}

// Runs a step on another thread. Its body ends when the test releases it.
class SlowStep {
 public:
  SlowStep(TaskContext& context, bool first_run)
      : future_(std::async(std::launch::async, [this, &context] {
          return context.Step("slow", [this] {
            started_.count_down();
            released_.wait();
          });
        })) {
    if (first_run) started_.wait();
  }

  bool EndsWithin(int milliseconds) const {
    return future_.wait_for(std::chrono::milliseconds(milliseconds)) == std::future_status::ready;
  }
  void Release() { released_.count_down(); }
  absl::Status Join() { return future_.get(); }

 private:
  std::latch started_{1};
  std::latch released_{1};
  std::future<absl::Status> future_;
};

TEST_F(DurableStepsTest, TimersThatBeginDuringABodyExpireAgain) {
  Start([&](TaskContext& context) {
    SlowStep slow(context, runs_ == 1);
    for (const int milliseconds : {1, 120, 2, 120}) EXPECT_FALSE(slow.EndsWithin(milliseconds)) << "run " << runs_;
    absl::SleepFor(absl::Milliseconds(60));  // a sleep is a native timer too
    EXPECT_FALSE(slow.EndsWithin(0));
    slow.Release();
    RETURN_IF_ERROR(slow.Join());
    return context.WaitForSignal("go").status();
  });
  Wake();
  EXPECT_EQ(End(), "completed");
  EXPECT_THAT(Logged(), ElementsAre());
}

TEST_F(DurableStepsTest, StepLosesToOneTimerAndBeatsTheNextInEveryRun) {
  Start([&](TaskContext& context) {
    SlowStep slow(context, runs_ == 1);
    EXPECT_FALSE(slow.EndsWithin(150));
    slow.Release();
    const bool in_time = slow.EndsWithin(1'900);
    RETURN_IF_ERROR(slow.Join());
    RETURN_IF_ERROR(context.Step(in_time ? "ship" : "refund", [&] { ++bodies_; }));
    return context.WaitForSignal("go").status();
  });
  Wake();
  EXPECT_EQ(End(), "completed");
  EXPECT_EQ(bodies_, 1);
}

TEST_F(DurableStepsTest, TimerThatExpiredBeforeASuspensionExpiresAgain) {
  Start([&](TaskContext& context) {
    auto reply = std::async(std::launch::async, [&] { return context.WaitForSignal("go").status(); });
    for (int i = 0; i < 2; ++i) EXPECT_EQ(reply.wait_for(std::chrono::milliseconds(100)), std::future_status::timeout);
    return reply.get();
  });
  Wake();
  EXPECT_EQ(End(), "completed");
}

TEST_F(DurableStepsTest, ReplayThatLosesAWonRaceFailsBeforeItsFallbackInDepth) {
  Start([&](TaskContext& context) {
    SlowStep slow(context, runs_ == 1);
    slow.Release();
    if (!slow.EndsWithin(runs_ == 2 ? 1'000 : 60'000)) return context.Step("fallback", [] { ADD_FAILURE(); });
    return context.WaitForSignal("go").status();
  });
  Wake();
  EXPECT_EQ(End(), "completed");
  EXPECT_EQ(runs_, 3);
}

TEST_F(DurableStepsTest, PollingLoopWarns) {
  Start([&](TaskContext& context) {
    SlowStep slow(context, runs_ == 1);
    slow.Release();
    Until([&] { return slow.EndsWithin(0); });
    return context.WaitForSignal("go").status();
  });
  Wake();
  EXPECT_EQ(End(), "completed");
  EXPECT_THAT(Logged(), ElementsAre(HasSubstr("[warning native-timer]")));
}

TEST_F(DurableStepsTest, SiblingThreadMakesAFailureFinal) {
  Start([&](TaskContext& context) {
    auto shipped = std::async(std::launch::async, [&] { return context.Step("ship", NoCourier); });
    shipped.wait();
    RETURN_IF_ERROR(std::async(std::launch::async, [&] { return context.Step("mail", [] {}); }).get());
    return shipped.get();
  });
  EXPECT_THAT(End(), HasSubstr("the failure is final"));
}

TEST_F(DurableStepsTest, LongNativeTimeoutAroundAWaitWarnsInDepth) {
  Start([&](TaskContext& context) {
    auto reply = std::async(std::launch::async, [&] { return context.WaitForSignal("go").status(); });
    reply.wait_for(std::chrono::hours(1));
    return reply.get();
  });
  Wake();
  EXPECT_EQ(End(), "completed");
  EXPECT_THAT(Logged(), ElementsAre(HasSubstr("use Select")));
}

TEST_F(DurableStepsTest, UncancelledLoserYieldsTheSignalAndWarns) {
  Start([&](TaskContext& context) {
    const auto loser = std::async(std::launch::async, [&] { return context.WaitForSignal("loser", {.signal = "go"}); });
    return context.WaitForSignal("go").status();
  });
  Until([&] { return Stored(id_, "loser").state == StepState::kRunning; });
  Wake();
  Until([&] { return !Logged().empty(); });
  EXPECT_THAT(Logged(), ElementsAre(HasSubstr("WithStopToken")));
  EXPECT_EQ(Stored(id_, "go").state, StepState::kCompleted);
}

}  // namespace penstock::steps_test

// Durable handlers against a TestBroker. tests/features/replay covers the order of concurrent steps.

#include <atomic>
#include <future>
#include <latch>
#include <thread>

#include "absl/time/clock.h"
#include "broker/test_broker.h"
#include "client/client.h"
#include "common/clock.h"
#include "common/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "worker/steps/threads.h"
#include "worker/worker.h"

namespace penstock::steps_test {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr absl::Duration kPatience = absl::Seconds(60);

void Until(const std::function<bool()>& condition) {
  const absl::Duration deadline = ElapsedNow() + kPatience;
  while (!condition()) {
    ASSERT_LT(ElapsedNow(), deadline);
    absl::SleepFor(absl::Milliseconds(2));
  }
}

absl::Status NoCourier() { return absl::UnavailableError("no courier"); }

class DurableStepsTest : public ::testing::Test {
 protected:
  void Start(const std::function<absl::Status(TaskContext&)>& handler) {
    worker_.RegisterRaw("flow", [this, handler](TaskContext& context, std::string_view) {
      ++runs_;
      return Outcome::FromStatus(handler(context));
    });
    worker_.RegisterRaw("child", [this](TaskContext&, std::string_view payload) {
      ++children_;
      return Outcome::FromStatus(payload == "fail" ? absl::NotFoundError("no stock") : absl::OkStatus());
    });
    ASSERT_TRUE(worker_.Start().ok());
    id_ = client_->Enqueue("q", "flow", "", {.max_attempts = 3, .initial_backoff = absl::Milliseconds(1)}).value();
  }
  void UntilBlocked(int runs = 1) {
    Until([&] { return runs_ >= runs && client_->GetTask(id_).value().state == TaskState::kBlocked; });
  }
  void Wake(int runs = 1) {
    UntilBlocked(runs);
    ASSERT_TRUE(client_->SignalTask(id_, "go", {.data = "ann"}).ok());
  }
  // The error's message, or "completed".
  std::string End() {
    const TaskInfo task = client_->WaitTask(id_, kPatience).value();
    return task.state == TaskState::kCompleted
               ? "completed"
               : task.attempts.back().error_type + ": " + task.attempts.back().error_message;
  }
  StepInfo Stored(TaskId task, const std::string& name) {
    const WorkflowInfo workflow = client_->GetWorkflow(task).value();
    for (const StepInfo& step : workflow.steps) {
      if (step.name == name) return step;
    }
    return {};
  }
  std::vector<std::string> Logged() {
    std::vector<std::string> lines;
    const TaskLog log = client_->ListTaskLogLines(id_).value();
    for (const auto& line : log.lines) lines.push_back(line.text);
    return lines;
  }
  absl::Status FailOnce() { return ++bodies_ == 1 ? NoCourier() : absl::OkStatus(); }

  std::atomic<int> runs_ = 0;
  std::atomic<int> bodies_ = 0;
  std::atomic<int> children_ = 0;
  TaskId id_;
  const std::unique_ptr<TestBroker> broker_ = TestBroker::Start({.time_runs = true}).value();
  const std::shared_ptr<Client> client_ = Client::Connect(broker_->address()).value();
  Worker worker_{{.broker = broker_->address(), .queues = {"q"}, .concurrency = 4}};
};

TEST_F(DurableStepsTest, SagaRetriesItsCompensationButNotTheHandledStep) {
  Start([&](TaskContext& context) {
    const absl::Status shipped = context.Step("ship", [&] { return FailOnce(); });
    RETURN_IF_ERROR(context.Step("refund", [&] {
      EXPECT_TRUE(Stored(context.id(), "ship").handled);
      return runs_ == 1 ? NoCourier() : absl::OkStatus();
    }));
    return Annotate(shipped, "order 7");
  });
  EXPECT_EQ(End(),
            "UNAVAILABLE: order 7: no courier; step ship failed and the handler continued, so the failure is final; "
            "use `penstock workflow retry --from STEP` with the first step that the handler has undone");
  EXPECT_EQ(runs_, 2);
  EXPECT_EQ(bodies_, 1);
}

TEST_F(DurableStepsTest, HandledChildFailureIsFinal) {
  Start([&](TaskContext& context) {
    const auto shipped = context.Call("ship", {.type = "child", .payload = "fail"});
    RETURN_IF_ERROR(context.Step("refund", [] {}));
    return shipped.status();
  });
  EXPECT_THAT(End(), HasSubstr("no stock; step ship failed and the handler continued"));
}

TEST_F(DurableStepsTest, UncaughtErrorIsRetriedAlthoughASiblingContinues) {
  Start([&](TaskContext& context) {
    const auto failing = [&] { return context.Step("ship", [&] { return FailOnce(); }); };
    const auto sibling = [&] {
      RETURN_IF_ERROR(context.Step(
          "first", [&] { Until([&] { return Stored(context.id(), "ship").state == StepState::kFailed; }); }));
      return context.Step("second", [] {});
    };
    return context.Parallel({failing, sibling});
  });
  EXPECT_EQ(End(), "completed");
}

TEST_F(DurableStepsTest, ReplayThatMissesACatchClauseIsRejected) {
  struct Declined : std::exception {};
  Start([&](TaskContext& context) {
    try {
      return context.Step("charge", [] { throw Declined(); });
    } catch (const Declined&) {
      return context.WaitForSignal("go").status();
    } catch (const std::exception&) {
      return context.Step("other", [] { ADD_FAILURE(); });
    }
  });
  Wake();
  EXPECT_THAT(End(), HasSubstr("the replay took another path"));
  EXPECT_THAT(Logged(), ElementsAre(HasSubstr("RegisterStepException")));
}

TEST_F(DurableStepsTest, TimeoutsUseUpTheAttemptsOfAStep) {
  Start([&](TaskContext& context) {
    const StepRunOptions options{
        .max_attempts = 2, .initial_backoff = absl::Milliseconds(1), .timeout = absl::Milliseconds(1)};
    return context.Step("slow", options,
                        [](const std::stop_token& stop) { Until([&] { return stop.stop_requested(); }); });
  });
  EXPECT_THAT(End(), HasSubstr("DEADLINE_EXCEEDED: step slow timed out after 1ms; step slow has used up"));
  EXPECT_EQ(Stored(id_, "slow").attempts, 2U);
  EXPECT_EQ(runs_, 1);
}

TEST_F(DurableStepsTest, LongBackoffSuspends) {
  Start([&](TaskContext& context) {
    return context.Step("ship", {.initial_backoff = absl::Hours(1), .backoff_jitter = 0}, [&] { return FailOnce(); });
  });
  UntilBlocked();
  broker_->Advance(absl::Hours(2));
  EXPECT_EQ(End(), "completed");
}

TEST_F(DurableStepsTest, RejectionsAndInvalidOptionsAreNotRetried) {
  Start([&](TaskContext& context) {
    const auto missing = [&] { return absl::NotFoundError(std::to_string(++bodies_)); };
    EXPECT_EQ(context.Step("find", {.max_attempts = 5}, missing), absl::NotFoundError("1"));
    return context.Step("invalid", {.max_attempts = -1}, missing);
  });
  EXPECT_THAT(End(), HasSubstr("step invalid: max_attempts"));
  EXPECT_EQ(bodies_, 1);
}

TEST_F(DurableStepsTest, SelectReturnsTheWinner) {
  Start([&](TaskContext& context) {
    ASSIGN_OR_RETURN(
        const SelectResult winner,
        context.Select("review", {{"ok", SelectCase::OnSignal{"go"}}, {"late", SelectCase::After{absl::Hours(1)}}}));
    EXPECT_EQ(winner.case_name, "ok");
    EXPECT_EQ(winner.As<std::string>().value(), "ann");
    return context.Select("quote", {{"a", NewTask{.type = "child", .payload = "fail"}}}).status();
  });
  Wake();
  EXPECT_THAT(End(), HasSubstr("child failed: step quote"));
  EXPECT_EQ(Stored(id_, "review").winner, "ok");
}

TEST_F(DurableStepsTest, CancelledRunStillDefersInDepth) {
  Start([&](TaskContext& context) {
    RETURN_IF_ERROR(context.Step("charge", [&] {
      EXPECT_TRUE(client_->CancelTask(context.id()).ok());
      EXPECT_TRUE(context.WaitForCancel(kPatience));
    }));
    RETURN_IF_ERROR(context.Defer("refund", {.type = "child"}));
    return context.Step("ship", [] { ADD_FAILURE(); });
  });
  EXPECT_EQ(client_->WaitTask(id_, kPatience).value().state, TaskState::kCancelled);
  EXPECT_EQ(children_, 1);
}

TEST_F(DurableStepsTest, ReplayRestoresLargeResultsAndFollowUps) {
  Start([&](TaskContext& context) {
    for (const char letter : std::string("abcde")) {
      const std::string large(900'000, letter);
      const auto body = [&] { return context.Enqueue("idle", "mail", "").ok() ? large : ""; };
      EXPECT_TRUE(context.Step({letter}, body).value() == large);
    }
    const auto failing = [&] { return context.Enqueue("idle", "mail", "").ok() ? NoCourier() : absl::OkStatus(); };
    EXPECT_EQ(context.Step("failing", failing), NoCourier());
    return context.WaitForSignal("go").status();
  });
  Wake();
  EXPECT_EQ(End(), "completed");
  EXPECT_EQ(client_->ListTasks({.queue = "idle"}).value().tasks.size(), 5U);
}

TEST_F(DurableStepsTest, ReplaysRepeatNoLogLine) {
  Start([&](TaskContext& context) {
    for (const std::string round : {"1", "2"}) {
      context.Log("before " + round);
      RETURN_IF_ERROR(context.Step("work" + round, [&] { context.Log("in " + round); }));
      context.Log("after " + round);
      RETURN_IF_ERROR(context.WaitForSignal("wait" + round, {.signal = "go"}).status());
    }
    context.Log("end");
    return absl::OkStatus();
  });
  Wake(1);
  Wake(2);
  EXPECT_EQ(End(), "completed");
  EXPECT_THAT(Logged(), ElementsAre("before 1", "in 1", "after 1", "before 2", "in 2", "after 2", "end"));
}

TEST_F(DurableStepsTest, BodyCanWaitForAnInnerStep) {
  Start([&](TaskContext& context) {
    RETURN_IF_ERROR(context.Step("outer", [&] { return context.WaitForSignal("inner", {.signal = "go"}).status(); }));
    return context.WaitForSignal("go").status();
  });
  Wake(1);
  Wake(2);
  EXPECT_EQ(End(), "completed");
}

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

TEST_F(DurableStepsTest, NativeTimeoutWinsAgainIfTheHandlerThenJoinsTheLoser) {
  Start([&](TaskContext& context) {
    std::latch release(1);
    auto slow = std::async(std::launch::async, [&, handler = steps::CurrentThreadId()] {
      Until([&] { return bodies_ > 0 || steps::SampleThread(handler).activity == steps::Activity::kPaused; });
      return context.Step("slow", [&] {
        ++bodies_;
        release.wait();
      });
    });
    do {
      EXPECT_EQ(slow.wait_for(std::chrono::milliseconds(500)), std::future_status::timeout);
    } while (bodies_ == 0);
    release.count_down();
    RETURN_IF_ERROR(slow.get());
    return context.WaitForSignal("go").status();
  });
  Wake();
  EXPECT_EQ(End(), "completed");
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

// Durable handlers against a TestBroker. tests/features/replay covers the order of concurrent steps.

#include "absl/cleanup/cleanup.h"
#include "tests/unit/worker/runtime/steps_fixture.h"

namespace penstock::steps_test {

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

TEST_F(DurableStepsTest, LastProgressStaysVisibleWhileBlocked) {
  Start([&](TaskContext& context) {
    absl::Status suspended = context.WaitForSignal("go").status();
    context.Progress(40, "packed");
    return suspended;
  });
  UntilBlocked();
  EXPECT_EQ(client_->GetTask(id_).value().progress_text, "packed");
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

TEST_F(DurableStepsTest, ReplayThatMissesACatchClauseStops) {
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
  EXPECT_THAT(Stopped(), HasSubstr("RegisterStepException"));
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

TEST_F(DurableStepsTest, BodyThatIgnoresItsTimeoutCountsAsStuck) {
  Start([&](TaskContext& context) {
    return context.Step("slow", {.max_attempts = 1, .timeout = absl::Milliseconds(1)},
                        [&] { Until([&] { return worker_.health().stuck == 1; }); });
  });
  EXPECT_THAT(End(), HasSubstr("timed out"));
  EXPECT_EQ(worker_.health().stuck, 0);
}

TEST_F(DurableStepsTest, SuspensionStartsNoCompensation) {
  Start([&](TaskContext& context) {
    const absl::Cleanup release = [&] { context.Step("release", [&] { ++bodies_; }).IgnoreError(); };
    if (!context.WaitForSignal("go").ok()) return context.Step("refund", [] { ADD_FAILURE(); });
    return context.Step("use", [&] { EXPECT_EQ(bodies_, 0); });
  });
  Wake();
  EXPECT_EQ(End(), "completed");
  EXPECT_EQ(bodies_, 1);
  EXPECT_THAT(Logged(), ElementsAre());
}

}  // namespace penstock::steps_test

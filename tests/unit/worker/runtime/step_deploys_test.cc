// Durable handlers through deploys and drains. tests/languages/cases/workflow_deploys.yaml has the shared cases.

#include <cmath>
#include <cstdlib>
#include <latch>

#include "absl/cleanup/cleanup.h"
#include "client/json.h"
#include "tests/unit/worker/runtime/steps_fixture.h"

namespace penstock::steps_test {

using ::testing::AllOf;
using ::testing::StartsWith;

struct OldBill {
  int cents = 0;
};
struct NewBill {
  int amount = 0;
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(OldBill, cents)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(NewBill, amount)

class StepDeploysTest : public DurableStepsTest {
 protected:
  void DeployAndWake() {
    UntilBlocked();
    deployed_ = true;
    Wake();
  }
  std::string RollBack() {
    deployed_ = false;
    broker_->Advance(absl::Minutes(11));
    return End();
  }
};

TEST_F(StepDeploysTest, RenamedStepStopsWithoutCompensation) {
  Start([&](TaskContext& context) {
    RETURN_IF_ERROR(context.Defer("refund", {.type = "child"}));
    RETURN_IF_ERROR(context.Step(deployed_ ? "pay" : "charge", [&] { ++bodies_; }));
    return context.WaitForSignal("go").status();
  });
  DeployAndWake();
  EXPECT_THAT(Stopped(), AllOf(StartsWith("charge | "), HasSubstr("step pay"), HasSubstr("Patched")));
  EXPECT_EQ(RollBack(), "completed");
  EXPECT_EQ(bodies_, 1);
  EXPECT_EQ(children_, 0);
}

TEST_F(StepDeploysTest, RejectionBeforeTheFirstStepStops) {
  Start([&](TaskContext& context) {
    return deployed_ ? absl::InvalidArgumentError("no currency") : context.WaitForSignal("go").status();
  });
  DeployAndWake();
  EXPECT_THAT(Stopped(), AllOf(StartsWith("go | "), HasSubstr("no currency")));
  EXPECT_EQ(RollBack(), "completed");
}

TEST_F(StepDeploysTest, RenamedFieldOfAResultStopsAlthoughItsErrorIsIgnored) {
  Start([&](TaskContext& context) {
    if (deployed_) {
      EXPECT_FALSE(context.Step("bill", [] { return NewBill{1}; }).ok());
    } else {
      EXPECT_EQ(context.Step("bill", [] { return OldBill{250}; }).value().cents, 250);
    }
    return context.WaitForSignal("go").status();
  });
  DeployAndWake();
  EXPECT_THAT(Stopped(), AllOf(StartsWith("bill | "), HasSubstr("/cents")));
  EXPECT_EQ(RollBack(), "completed");
}

TEST_F(StepDeploysTest, UndecodableSignalStopsOnlyIfItIsNotCaught) {
  Start([&](TaskContext& context) {
    const absl::Status status = context.WaitForSignal<int>("go").status();
    return deployed_ || IsSuspended(status) ? status : absl::OkStatus();
  });
  DeployAndWake();
  EXPECT_THAT(Stopped(), HasSubstr("--from go"));
  EXPECT_EQ(RollBack(), "completed");
}

TEST_F(StepDeploysTest, MissingValueOfASelectTimerStopsOnlyIfItIsNotCaught) {
  deployed_ = true;
  Start([&](TaskContext& context) {
    ASSIGN_OR_RETURN(const SelectResult review, context.Select("review", {{"late", SelectCase::After{}}}));
    const absl::Status status = review.As<int>().status();
    return deployed_ ? status : absl::OkStatus();
  });
  EXPECT_THAT(Stopped(), HasSubstr("case late is a timer"));
  EXPECT_EQ(RollBack(), "completed");
}

TEST_F(StepDeploysTest, UnencodableResultIsAnInvalidStep) {
  Start([&](TaskContext& context) {
    RETURN_IF_ERROR(context.Defer("refund", {.type = "child"}));
    context.Step("tax", [] { return std::nan(""); }).IgnoreError();
    return absl::OkStatus();
  });
  EXPECT_THAT(Stopped(WorkflowStop::Reason::kInvalidStep), StartsWith("tax | "));
}

TEST_F(StepDeploysTest, OtherSignalOfARunningWaitStops) {
  Start([&](TaskContext& context) {
    return context.Parallel({[&] { return context.WaitForSignal("go").status(); },
                             [&] { return context.WaitForSignal("end", {.signal = deployed_ ? "b" : "a"}).status(); }});
  });
  DeployAndWake();
  EXPECT_THAT(Stopped(), HasSubstr("its signal changed from a to b"));
}

TEST_F(StepDeploysTest, NewCaseOfARunningSelectStops) {
  Start([&](TaskContext& context) {
    std::vector<SelectCase> cases = {{"ok", SelectCase::OnSignal{"approved"}}};
    if (deployed_) cases.push_back({"late", SelectCase::After{absl::Hours(1)}});
    return context.Parallel({[&] { return context.WaitForSignal("go").status(); },
                             [&] { return context.Select("review", cases).status(); }});
  });
  DeployAndWake();
  EXPECT_THAT(Stopped(), HasSubstr("its cases changed"));
}

TEST_F(StepDeploysTest, RemovedWinnerOfASelectStops) {
  Start([&](TaskContext& context) {
    return context.Select("review", {{deployed_ ? "yes" : "ok", SelectCase::OnSignal{"go"}}}).status();
  });
  DeployAndWake();
  EXPECT_THAT(Stopped(), HasSubstr("its case ok has won"));
}

TEST_F(StepDeploysTest, HandlerCannotCompleteOverAnUnfinishedMap) {
  Start([&](TaskContext& context) {
    int rows = 0;
    const TaskSource source = [&]() -> absl::StatusOr<std::optional<NewTask>> {
      if (++rows > 1'001) return absl::UnavailableError("the cursor was closed");
      return std::optional(NewTask{.queue = "idle", .type = "child"});
    };
    context.Map("all", source).IgnoreError();
    return absl::OkStatus();
  });
  EXPECT_THAT(End(), HasSubstr("step all was unfinished"));
}

TEST_F(StepDeploysTest, DrainStoresTheBodiesInFlightAndStartsNoOther) {
  Start([&](TaskContext& context) {
    std::latch started(1);
    std::latch refused(1);
    const auto slow = [&] {
      return context.Step("slow", [&] {
        started.count_down();
        refused.wait();
      });
    };
    const auto fast = [&] {
      const absl::Cleanup end_slow = [&] { refused.count_down(); };
      RETURN_IF_ERROR(context.Step("fast", [&] {
        started.wait();
        worker_.Drain();
      }));
      return context.Step("next", [] { ADD_FAILURE(); });
    };
    return context.Parallel({slow, fast});
  });
  Until([&] { return runs_ == 1 && client_->GetTask(id_).value().state == TaskState::kAvailable; });
  Until([&] { return Stored(id_, "slow").state == StepState::kCompleted; });
}

TEST_F(StepDeploysTest, StoredStepMovesTheDeadline) {
  Start([&](TaskContext& context) {
    const absl::Time first = context.deadline();
    const absl::Time later = WallNow() + absl::Milliseconds(20);
    RETURN_IF_ERROR(context.Step("work", [&] { Until([&] { return WallNow() > later; }); }));
    EXPECT_GT(context.deadline(), first + absl::Milliseconds(10));
    return absl::OkStatus();
  });
  EXPECT_EQ(End(), "completed");
}

TEST_F(StepDeploysTest, SingleAttemptIsNotRepeatedAfterARejectingStatus) {
  Start([&](TaskContext& context) {
    const auto missing = [&] { return absl::NotFoundError(std::to_string(++bodies_)); };
    EXPECT_EQ(context.Step("charge", {.max_attempts = 1}, missing), absl::NotFoundError("1"));
    return runs_ == 1 ? absl::UnavailableError("try again") : absl::OkStatus();
  });
  EXPECT_EQ(End(), "completed");
  EXPECT_EQ(bodies_, 1);
}

TEST(RetryAfterStatusTest, BecomesADelayedRetry) {
  const Outcome outcome =
      Outcome::FromStatus(WithRetryAfterAtLeast(absl::NotFoundError("busy"), absl::Seconds(15), CoolScope::kType));
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kRetry);
  EXPECT_EQ(outcome.delay(), absl::Seconds(15));
  EXPECT_EQ(outcome.cool(), CoolScope::kType);
  EXPECT_TRUE(outcome.keep_backoff());
}

TEST(ReleaseOptionsTest, VariablesApplyOnlyWithDurableSteps) {
  const absl::Cleanup unset = [] {
    unsetenv("PENSTOCK_RELEASE");
    unsetenv("PENSTOCK_RETIRING");
  };
  setenv("PENSTOCK_RETIRING", "true", 1);
  EXPECT_THAT(WorkerOptions{.queues = {"q"}}.Validate().ToString(), HasSubstr("needs a release"));
  setenv("PENSTOCK_RELEASE", " v1\n", 1);
  EXPECT_EQ(WorkerOptions().release, "v1");
  EXPECT_TRUE(internal::ResolveRetiring({}).value());
  EXPECT_FALSE(internal::ResolveRetiring({.durable_steps = false}).value());
  setenv("PENSTOCK_RETIRING", "maybe", 1);
  EXPECT_THAT(WorkerOptions{.queues = {"q"}}.Validate().ToString(), HasSubstr("PENSTOCK_RETIRING"));
  setenv("PENSTOCK_RELEASE", "v 1", 1);
  EXPECT_THAT(WorkerOptions{.queues = {"q"}}.Validate().ToString(), HasSubstr("without spaces"));
  EXPECT_EQ((WorkerOptions{.queues = {"q"}, .durable_steps = false}.Validate()), absl::OkStatus());
}

}  // namespace penstock::steps_test

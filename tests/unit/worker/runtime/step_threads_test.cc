// Concurrent steps without gRPC, for ThreadSanitizer.

#include <future>
#include <latch>
#include <map>
#include <stop_token>

#include "common/mutex.h"
#include "common/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "worker/executor.h"
#include "worker/steps/transport.h"

namespace penstock::steps::threads_test {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

// Stores the steps of one task. Waits never end.
class StepStore : public Executor::Observer, public Transport {
 public:
  StepStore() { SetStepsLeft(1'000); }

  absl::StatusOr<v1::ReadStepsResponse> Send(const v1::ReadStepsRequest&, std::stop_token) override {
    MutexLock lock(mu_);
    return stored_;
  }
  absl::StatusOr<v1::ApplyStepResponse> Send(const v1::ApplyStepRequest& request, std::stop_token) override {
    MutexLock lock(mu_);
    v1::ApplyStepResponse response;
    if (request.has_poll()) {
      for (const v1::Step& step : stored_.steps()) {
        if (step.sequence() > request.poll().seen()) *response.add_ended() = step;
      }
    } else {
      *response.mutable_step() = Apply(request);
    }
    *response.mutable_history() = stored_.history();
    changed_.SignalAll();
    return response;
  }
  absl::StatusOr<v1::ReadStepResultsResponse> Send(const v1::ReadStepResultsRequest&, std::stop_token) override {
    return absl::NotFoundError("no result is omitted");
  }
  absl::StatusOr<v1::OpenCallbackResponse> Send(const v1::OpenCallbackRequest&, std::stop_token) override {
    return absl::UnimplementedError("no callbacks");
  }
  size_t message_bytes_max() const override { return 4 << 20; }

  Transport* step_transport() override { return this; }
  std::stop_token drain_token() const override { return drain_.get_token(); }
  void OnProgress(TaskId, uint64_t, double, std::string) override {}
  void OnLog(TaskId, uint64_t, std::string) override {}
  absl::Status OnCheckpoint(TaskId, uint64_t, std::string, const FollowUpPrefix&) override { return absl::OkStatus(); }
  std::vector<bool> OnTurn(std::span<Executor::Ended> ended, std::span<const TaskDelivery> next) override {
    MutexLock lock(mu_);
    for (const Executor::Ended& run : ended) outcomes_.push_back(run.outcome);
    changed_.SignalAll();
    return std::vector<bool>(next.size(), true);
  }

  void Drain() { drain_.request_stop(); }
  void SetStepsLeft(uint32_t count) {
    MutexLock lock(mu_);
    stored_.mutable_history()->set_steps_left(count);
  }
  // Adds a race marker of an older library.
  void AddMarker() {
    MutexLock lock(mu_);
    v1::ApplyStepRequest marker;
    marker.set_name("(lost race after 0)");
    marker.mutable_run();
    Apply(marker);
    stored_.mutable_steps()->rbegin()->set_required(false);
  }
  Outcome TakeOutcome() {
    MutexLock lock(mu_);
    while (outcomes_.empty()) changed_.Wait(mu_);
    return std::exchange(outcomes_, {}).front();
  }
  std::vector<std::string> WaitForSteps(int count) {
    MutexLock lock(mu_);
    while (stored_.steps_size() < count) changed_.Wait(mu_);
    std::vector<std::string> names;
    for (const v1::Step& step : stored_.steps()) names.push_back(step.name());
    return names;
  }

 private:
  v1::Step Apply(const v1::ApplyStepRequest& request) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    v1::Step step;
    step.set_name(request.name());
    step.set_kind(request.has_signal() ? v1::STEP_KIND_SIGNAL : v1::STEP_KIND_RUN);
    step.set_state(request.has_signal() ? v1::STEP_STATE_RUNNING : v1::STEP_STATE_PENDING);
    if (request.has_start()) return step;
    step.set_type(request.signal().name());
    step.set_required(true);
    *step.mutable_origin() = request.origin();
    stored_.mutable_history()->set_steps_left(stored_.history().steps_left() - 1);
    if (request.has_run()) {
      step.set_state(request.run().has_error() ? v1::STEP_STATE_FAILED : v1::STEP_STATE_COMPLETED);
      *step.mutable_error() = request.run().error();
      step.set_sequence(stored_.history().last_sequence() + 1);
      stored_.mutable_history()->set_last_sequence(step.sequence());
    }
    return *stored_.add_steps() = step;
  }

  std::stop_source drain_;
  Mutex mu_;
  CondVar changed_;
  v1::ReadStepsResponse stored_ ABSL_GUARDED_BY(mu_);
  std::vector<Outcome> outcomes_ ABSL_GUARDED_BY(mu_);
};

class StepThreadsTest : public ::testing::Test {
 protected:
  Outcome RunOnce(const std::function<absl::Status(TaskContext&)>& handler) {
    const RawHandler raw = [&](TaskContext& context, std::string_view) {
      return Outcome::FromStatus(handler(context));
    };
    Executor executor(1, {{"flow", raw}}, store_);
    TaskDelivery task;
    task.id = TaskId(0, 1, 1);
    task.queue = task.type = "flow";
    task.has_steps = !store_->WaitForSteps(0).empty();
    executor.Submit({task});
    return store_->TakeOutcome();
  }

  const std::shared_ptr<StepStore> store_ = std::make_shared<StepStore>();
};

TEST_F(StepThreadsTest, BranchesRunEachBodyOnceAndThenSuspend) {
  std::atomic<int> bodies = 0;
  const auto handler = [&](TaskContext& context) {
    std::vector<std::function<absl::Status()>> branches = {[&] { return context.WaitForSignal("go").status(); }};
    for (const char* branch : {"a", "b", "c", "d"}) {
      branches.emplace_back([&, branch] {
        for (int i = 0; i < 10; ++i) {
          context.Log(branch);
          RETURN_IF_ERROR(context.Step(branch + std::to_string(i), {.timeout = absl::Hours(1)}, [&] { ++bodies; }));
        }
        return absl::OkStatus();
      });
    }
    return context.Parallel(branches);
  };
  for (int run = 0; run < 2; ++run) EXPECT_THAT(RunOnce(handler).awaited_steps(), ElementsAre("go"));
  EXPECT_EQ(bodies, 40);
}

TEST_F(StepThreadsTest, BranchCancelsAWaitInEveryRun) {
  const auto handler = [&](TaskContext& context) {
    std::stop_source stop;
    const auto wait = [&] {
      EXPECT_EQ(context.WithStopToken(stop.get_token()).WaitForSignal("abort").status().message(),
                "the handler cancelled step abort");
      return absl::OkStatus();
    };
    const auto work = [&] {
      RETURN_IF_ERROR(context.Step("work", [] {}));
      stop.request_stop();
      return absl::OkStatus();
    };
    RETURN_IF_ERROR(context.Parallel({wait, work}));
    return context.WaitForSignal("go").status();
  };
  for (int run = 0; run < 2; ++run) EXPECT_THAT(RunOnce(handler).awaited_steps(), ElementsAre("go"));
}

TEST_F(StepThreadsTest, BodyMayNotCancelAWait) {
  const Outcome outcome = RunOnce([&](TaskContext& context) {
    std::stop_source stop;
    const auto body = [&] {
      store_->WaitForSteps(1);
      stop.request_stop();
    };
    return context.Parallel({[&] { return context.WithStopToken(stop.get_token()).WaitForSignal("abort").status(); },
                             [&] { return context.Step("work", body); }});
  });
  EXPECT_EQ(outcome.stop().reason, Stop::kInvalidStep);
  EXPECT_THAT(store_->WaitForSteps(0), ElementsAre("abort", "work"));
}

TEST_F(StepThreadsTest, StopTokenAroundASequentialWaitIsRefused) {
  const Outcome outcome = RunOnce([](TaskContext& context) {
    const std::stop_source timer;
    return context.WithStopToken(timer.get_token()).WaitForSignal("go").status();
  });
  EXPECT_EQ(outcome.stop().reason, Stop::kInvalidStep);
  EXPECT_THAT(outcome.error().message, HasSubstr("Select"));
  EXPECT_THAT(store_->WaitForSteps(0), ElementsAre());
}

TEST_F(StepThreadsTest, StepOnAnotherThreadIsRefused) {
  const Outcome outcome = RunOnce([](TaskContext& context) {
    std::async(std::launch::async, [&] { context.Step("mail", [] { ADD_FAILURE(); }).IgnoreError(); }).get();
    return absl::OkStatus();
  });
  EXPECT_EQ(outcome.stop().reason, Stop::kInvalidStep);
  EXPECT_THAT(outcome.error().message, HasSubstr("Parallel"));
}

TEST_F(StepThreadsTest, NestedStepIsRefusedAndItsBodyIsNotStored) {
  const Outcome outcome = RunOnce([](TaskContext& context) {
    return context.Step("outer", [&] { context.Step("inner", [] { ADD_FAILURE(); }).IgnoreError(); });
  });
  EXPECT_EQ(outcome.stop().step, "inner");
  EXPECT_THAT(outcome.error().message, HasSubstr("inside step outer"));
  EXPECT_THAT(store_->WaitForSteps(0), ElementsAre());
}

TEST_F(StepThreadsTest, BodyMayUseParallelForPlainWork) {
  const Outcome outcome = RunOnce([](TaskContext& context) {
    const auto mail = [&] { return context.Enqueue("q", "mail", ""); };
    return context.Step("mails", [&] { return context.Parallel({mail, mail}); });
  });
  ASSERT_EQ(outcome.kind(), Outcome::Kind::kDone);
  EXPECT_NE(outcome.follow_ups(), nullptr);
}

TEST_F(StepThreadsTest, BranchThatHoldsUpAnOutcomeIsRefusedInDepth) {
  const Outcome outcome = RunOnce([](TaskContext& context) {
    std::promise<absl::Status> packed;
    const auto pack = [&] {
      packed.set_value(context.Step("pack", [] {}));
      return absl::OkStatus();
    };
    return context.Parallel({pack, [future = packed.get_future().share()] { return future.get(); }});
  });
  EXPECT_EQ(outcome.stop().reason, Stop::kInvalidStep);
  EXPECT_THAT(outcome.error().message, HasSubstr("held up"));
}

TEST_F(StepThreadsTest, NewBranchDoesNotStartWhileAStoredStepIsUncalled) {
  RunOnce([](TaskContext& context) {
    RETURN_IF_ERROR(context.Step("pack", [] {}));
    return context.Step("ship", [] {});
  });
  const Outcome outcome = RunOnce([](TaskContext& context) {
    return context.Parallel(
        {[&] { return context.Step("pack", [] {}); }, [&] { return context.Step("refund", [] { ADD_FAILURE(); }); }});
  });
  EXPECT_EQ(outcome.stop().reason, Stop::kMismatch);
  EXPECT_EQ(outcome.stop().step, "ship");
}

TEST_F(StepThreadsTest, CaughtErrorOfAMapSourceIsReplayed) {
  int bodies = 0;
  const auto handler = [&](TaskContext& context) {
    int rows = 0;
    const TaskSource source = [&]() -> absl::StatusOr<std::optional<NewTask>> {
      if (++rows > 1'000) return absl::InvalidArgumentError("bad row");
      return std::optional(NewTask{.type = "child"});
    };
    EXPECT_EQ(context.Map("rows", source).status(), absl::InvalidArgumentError("bad row"));
    const auto throw_error = [](int) -> NewTask { throw std::range_error("bad column"); };
    EXPECT_THROW(context.Map("columns", std::vector{1}, throw_error).IgnoreError(), std::range_error);
    RETURN_IF_ERROR(context.Step("report", [&] { ++bodies; }));
    return context.WaitForSignal("go").status();
  };
  for (int run = 0; run < 2; ++run) EXPECT_THAT(RunOnce(handler).awaited_steps(), ElementsAre("go"));
  EXPECT_EQ(bodies, 1);
}

TEST_F(StepThreadsTest, NewMapStartsNoChildWhileAStoredStepIsUncalled) {
  RunOnce([](TaskContext& context) { return context.Step("ship", [] {}); });
  const Outcome outcome = RunOnce([](TaskContext& context) {
    const TaskSource endless = [] { return std::optional(NewTask{.type = "child"}); };
    return context.Map("all", endless).status();
  });
  EXPECT_EQ(outcome.stop().reason, Stop::kMismatch);
  EXPECT_THAT(store_->WaitForSteps(0), ElementsAre("ship"));
}

// A release would repeat the body.
TEST_F(StepThreadsTest, ResultThatCannotBeStoredStopsADrainingRun) {
  const Outcome outcome = RunOnce([&](TaskContext& context) {
    std::latch started(1);
    std::latch released(1);
    const auto charge = [&] {
      started.count_down();
      released.wait();
      return StepValue{"", "\xff"};
    };
    const auto drain = [&] {
      started.wait();
      store_->Drain();
      absl::Status status = context.Step("next", [] { ADD_FAILURE(); });
      released.count_down();
      return status;
    };
    return context.Parallel({[&] { return context.Step("charge", charge).status(); }, drain});
  });
  EXPECT_EQ(outcome.stop().reason, Stop::kInvalidStep);
  EXPECT_EQ(outcome.stop().step, "charge");
}

TEST_F(StepThreadsTest, StoredRaceMarkerIsSkipped) {
  store_->AddMarker();
  EXPECT_EQ(RunOnce([](TaskContext& context) { return context.Step("mail", [] {}); }).kind(), Outcome::Kind::kDone);
}

TEST_F(StepThreadsTest, StepLimitIsCheckedBeforeTheBody) {
  store_->SetStepsLeft(1);
  const Outcome outcome = RunOnce([](TaskContext& context) {
    RETURN_IF_ERROR(context.Step("last", [] {}));
    return context.Step("excess", [] { ADD_FAILURE(); });
  });
  EXPECT_EQ(outcome.stop().reason, Stop::kInvalidStep);
  EXPECT_EQ(outcome.stop().step, "excess");
}

TEST_F(StepThreadsTest, ExceptionReportsItsBaseClassesAndCauses) {
  const Outcome outcome = RunOnce([](TaskContext& context) {
    try {
      return context.Step("read", [] { throw std::out_of_range("row"); });
    } catch (...) {
      std::throw_with_nested(std::range_error("import"));
    }
  });
  EXPECT_THAT(outcome.error().base_types,
              ::testing::IsSupersetOf({"std::range_error", "std::runtime_error", "std::logic_error"}));
}

}  // namespace penstock::steps::threads_test

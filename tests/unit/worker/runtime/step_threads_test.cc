// Concurrent steps without gRPC, for ThreadSanitizer. The broker is an older one, which has no history.

#include <future>
#include <latch>
#include <map>
#include <thread>

#include "common/mutex.h"
#include "common/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "worker/executor.h"
#include "worker/steps/transport.h"

namespace penstock::steps::threads_test {

using ::testing::ElementsAre;

// Stores the steps of one task. Waits never end.
class StepStore : public Executor::Observer, public Transport {
 public:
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
  void OnProgress(TaskId, uint64_t, double, std::string) override {}
  void OnLog(TaskId, uint64_t, std::string) override {}
  absl::Status OnCheckpoint(TaskId, uint64_t, std::string, const FollowUpPrefix&) override { return absl::OkStatus(); }
  std::vector<bool> OnTurn(std::span<Executor::Ended> ended, std::span<const TaskDelivery> next) override {
    MutexLock lock(mu_);
    for (const Executor::Ended& run : ended) outcomes_.push_back(run.outcome);
    changed_.SignalAll();
    return std::vector<bool>(next.size(), true);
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
    if (request.has_run()) {
      step.set_state(request.run().has_error() ? v1::STEP_STATE_FAILED : v1::STEP_STATE_COMPLETED);
      *step.mutable_error() = request.run().error();
      step.set_sequence(stored_.history().last_sequence() + 1);
      stored_.mutable_history()->set_last_sequence(step.sequence());
    }
    return *stored_.add_steps() = step;
  }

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

TEST_F(StepThreadsTest, CancelledWaitDoesNotSuspend) {
  absl::Status waited;
  const Outcome outcome = RunOnce([&](TaskContext& context) {
    std::jthread waiter;
    return context.Step("work", [&] {
      waiter = std::jthread([&](std::stop_token stop) {
        waited = context.WithStopToken(std::move(stop)).WaitForSignal("abort").status();
      });
      store_->WaitForSteps(1);
    });
  });
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kDone);
  EXPECT_TRUE(absl::IsCancelled(waited) && !IsSuspended(waited)) << waited;
}

TEST_F(StepThreadsTest, ThreadThatMissesTheSuspensionGetsAnotherRun) {
  const auto mail = [](TaskContext& context) { return context.Step("mail", [] {}); };
  const Outcome first = RunOnce([&](TaskContext& context) {
    const absl::Status reply = context.WaitForSignal("reply").status();
    EXPECT_TRUE(IsSuspended(std::async(std::launch::async, mail, std::ref(context)).get()));
    return reply;
  });
  EXPECT_EQ(first.delay(), absl::ZeroDuration());
  const Outcome second = RunOnce([&](TaskContext& context) {
    const auto mailed = std::async(std::launch::async, mail, std::ref(context));
    return context.WaitForSignal("reply").status();
  });
  EXPECT_THAT(second.awaited_steps(), ElementsAre("reply"));
  EXPECT_THAT(store_->WaitForSteps(0), ElementsAre("reply", "mail"));
}

TEST_F(StepThreadsTest, ThreadThatReadsTheErrorOfASiblingMakesItFinal) {
  const Outcome outcome = RunOnce([&](TaskContext& context) {
    const auto order = [&] {
      std::latch packing(1);
      auto shipped = std::async(std::launch::async, [&] {
        packing.wait();
        return context.Step("ship", [] { return absl::UnavailableError("no courier"); });
      });
      RETURN_IF_ERROR(context.Step("pack", [&] {
        packing.count_down();
        shipped.wait();
      }));
      const absl::Status status = shipped.get();
      RETURN_IF_ERROR(context.Step("refund", [] {}));
      return status;
    };
    return std::async(std::launch::async, order).get();
  });
  EXPECT_EQ(outcome.kind(), Outcome::Kind::kReject);
  EXPECT_THAT(store_->WaitForSteps(0), ElementsAre("ship", "pack", "refund"));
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

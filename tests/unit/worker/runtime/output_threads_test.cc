// Output streams and cost reports without gRPC, for ThreadSanitizer and for exact control of the responses.

#include <array>
#include <atomic>
#include <future>
#include <latch>
#include <map>
#include <thread>

#include "common/status.h"
#include "gtest/gtest.h"
#include "worker/executor.h"
#include "worker/output/costs.h"
#include "worker/output/sender.h"

namespace penstock::worker_output::threads_test {

// Stores all writes, unless `before_emit` or `failure` says otherwise.
class OutputStore : public Executor::Observer, public Transport {
 public:
  absl::StatusOr<v1::EmitResponse> Emit(const v1::EmitRequest& request, std::stop_token stop) override {
    EXPECT_LE(request.ByteSizeLong(), message_bytes_max());
    if (before_emit) RETURN_IF_ERROR(before_emit(stop));
    v1::EmitResponse response;
    for (const v1::OutputBatch& batch : request.batches()) {
      std::vector<v1::OutputWrite>& stored = writes[batch.fencing_token()];
      EXPECT_EQ(batch.offset(), stored.size());
      if (failure == v1::OutputBatchResult::FAILURE_UNSPECIFIED)
        stored.insert(stored.end(), batch.writes().begin(), batch.writes().end());
      v1::OutputBatchResult& result = *response.add_results();
      result.set_failure(failure);
      result.set_next_offset(stored.size());
    }
    return response;
  }
  absl::StatusOr<v1::ReportCostResponse> ReportCost(const v1::ReportCostRequest& request, std::stop_token) override {
    RETURN_IF_ERROR(cost_status);
    tokens.at(request.fencing_token()) = request.costs().at("tokens");
    return v1::ReportCostResponse();
  }
  size_t message_bytes_max() const override { return message_limit; }

  Sender* output_sender() override { return &sender; }
  CostReporter* cost_reporter() override { return &reporter; }
  void OnProgress(TaskId, uint64_t, double, std::string) override {}
  void OnLog(TaskId, uint64_t token, std::string line) override { logs.at(token) += line; }
  absl::Status OnCheckpoint(TaskId, uint64_t, std::string, const FollowUpPrefix&) override { return absl::OkStatus(); }
  std::vector<bool> OnTurn(std::span<Executor::Ended> ended, std::span<const TaskDelivery> next) override {
    for (const Executor::Ended& run : ended) outcomes.at(run.token).set_value(run.outcome.kind());
    return std::vector<bool>(next.size(), true);
  }

  static constexpr size_t kRuns = 4;
  std::function<absl::Status(const std::stop_token&)> before_emit;
  v1::OutputBatchResult::Failure failure = v1::OutputBatchResult::FAILURE_UNSPECIFIED;
  absl::Status cost_status;
  std::atomic<size_t> message_limit = 64 << 10;
  // By fencing token. Read them after the run's outcome.
  std::array<std::vector<v1::OutputWrite>, kRuns> writes;
  std::array<std::string, kRuns> logs;
  std::array<uint64_t, kRuns> tokens = {};
  std::array<std::promise<Outcome::Kind>, kRuns> outcomes;
  Sender sender{*this};
  CostReporter reporter{*this};
};

class OutputThreadsTest : public ::testing::Test {
 protected:
  void TearDown() override {
    store_->sender.Stop();
    store_->reporter.pool.Stop();
  }

  void Start(const std::function<absl::Status(TaskContext&)>& handler, uint64_t runs = 1) {
    const RawHandler raw = [handler](TaskContext& context, std::string_view) {
      return Outcome::FromStatus(handler(context));
    };
    executor_ =
        std::make_unique<Executor>(static_cast<int>(runs), std::map<std::string, RawHandler>{{"t", raw}}, store_);
    for (uint64_t token = 0; token < runs; ++token) {
      executor_->Submit({{.id = id_, .fencing_token = token, .queue = "q", .type = "t"}});
    }
  }
  Outcome::Kind AwaitOutcome(uint64_t token = 0) { return store_->outcomes.at(token).get_future().get(); }
  // The first request cancels the run, and never gets a response.
  void CancelDuringOutage(CancelReason reason) {
    store_->before_emit = [this, reason](const std::stop_token& stop) {
      executor_->Cancel(id_, 0, reason);
      std::latch stopped(1);
      const std::stop_callback on_stop(stop, [&] { stopped.count_down(); });
      stopped.wait();
      return absl::UnavailableError("down");
    };
  }

  const TaskId id_{0, 1, 1};
  const std::shared_ptr<OutputStore> store_ = std::make_shared<OutputStore>();
  std::unique_ptr<Executor> executor_;
};

TEST_F(OutputThreadsTest, ItemsAndCostsOfAllThreadsPrecedeTheOutcome) {
  const auto write = [](TaskContext& context, char name) {
    for (int i = 0; i < 500; ++i) {
      EXPECT_EQ(context.Emit(name + std::to_string(i) + std::string(500, ' ')), absl::OkStatus());
      EXPECT_EQ(context.ReportCost("tokens", 2), absl::OkStatus());
    }
  };
  Start(
      [&](TaskContext& context) {
        const std::jthread other(write, std::ref(context), 'a');
        write(context, 'b');
        return absl::OkStatus();
      },
      OutputStore::kRuns);
  for (uint64_t run = 0; run < OutputStore::kRuns; ++run) {
    EXPECT_EQ(AwaitOutcome(run), Outcome::Kind::kDone);
    std::map<char, int> next;
    uint64_t ordinal = 0;
    for (const v1::OutputWrite& item : store_->writes.at(run)) {
      EXPECT_EQ(std::stoi(item.json().substr(2)), next[item.json()[1]]++);
      EXPECT_EQ(item.point().ordinal(), ++ordinal);
    }
    EXPECT_EQ(ordinal, 1'000U);
    EXPECT_EQ(store_->tokens.at(run), 2'000U);
  }
}

TEST_F(OutputThreadsTest, TimeoutInterruptsAFullBuffer) {
  CancelDuringOutage(CancelReason::kTimeout);
  Start([](TaskContext& context) {
    int accepted = 0;
    while (context.Emit(std::string(32 << 10, 'x')).ok()) ++accepted;
    EXPECT_EQ(accepted, 8);
    EXPECT_TRUE(absl::IsCancelled(context.SaveCheckpoint("after the gap")));
    return absl::OkStatus();
  });
  EXPECT_EQ(AwaitOutcome(), Outcome::Kind::kCancelled);
}

TEST_F(OutputThreadsTest, ShutdownReleasesATaskWhoseOutputIsNotStored) {
  CancelDuringOutage(CancelReason::kShutdown);
  Start([](TaskContext& context) { return context.Emit("a"); });
  EXPECT_EQ(AwaitOutcome(), Outcome::Kind::kRelease);
}

TEST_F(OutputThreadsTest, StaleLeaseStopsTheHandler) {
  store_->failure = v1::OutputBatchResult::FAILURE_STALE_LEASE;
  Start([](TaskContext& context) {
    RETURN_IF_ERROR(context.Emit("a"));
    context.WaitForCancel(absl::InfiniteDuration());
    EXPECT_EQ(context.cancel_reason(), CancelReason::kLeaseLost);
    EXPECT_TRUE(absl::IsCancelled(context.Emit("b")));
    return absl::OkStatus();
  });
  EXPECT_EQ(AwaitOutcome(), Outcome::Kind::kCancelled);
}

TEST_F(OutputThreadsTest, RejectedCallFailsOnlyTheAttempt) {
  store_->before_emit = [](const std::stop_token&) { return absl::UnauthenticatedError("expired"); };
  Start([](TaskContext& context) { return context.Emit("a"); });
  EXPECT_EQ(AwaitOutcome(), Outcome::Kind::kRetry);
}

TEST_F(OutputThreadsTest, ItemAboveAShrunkenMessageLimitRejectsTheTask) {
  store_->before_emit = [this](const std::stop_token&) {
    store_->message_limit = 4 << 10;
    return absl::ResourceExhaustedError("too large");
  };
  Start([](TaskContext& context) { return context.Emit(std::string(8 << 10, 'x')); });
  EXPECT_EQ(AwaitOutcome(), Outcome::Kind::kReject);
}

TEST_F(OutputThreadsTest, ARejectedCostReportIsLoggedAndTheTaskCompletes) {
  store_->cost_status = absl::InvalidArgumentError("too many units");
  Start([](TaskContext& context) { return context.ReportCost("tokens", 2); });
  EXPECT_EQ(AwaitOutcome(), Outcome::Kind::kDone);
  EXPECT_EQ(store_->logs[0], "a cost report failed, so throttles keep the earlier amount: too many units");
}

TEST_F(OutputThreadsTest, UnsentCheckpointsReplaceEachOther) {
  std::latch saved(1);
  store_->before_emit = [&](const std::stop_token&) {
    saved.wait();
    return absl::OkStatus();
  };
  Start([&](TaskContext& context) {
    absl::Status status = context.Emit("a");
    for (int i = 0; i < 100; ++i) status.Update(context.SaveCheckpoint(std::to_string(i)));
    saved.count_down();
    return status;
  });
  ASSERT_EQ(AwaitOutcome(), Outcome::Kind::kDone);
  EXPECT_LE(store_->writes[0].size(), 3U);
  EXPECT_EQ(store_->writes[0].back().checkpoint(), "99");
}

}  // namespace penstock::worker_output::threads_test

// value() on a failed StatusOr has the same effect on a task as returning the status.

#include "gmock/gmock.h"
#include "tests/unit/worker/testing/fixture.h"

namespace penstock {
namespace {

class ThrownStatusTest : public TestQueueTest {
 protected:
  absl::Status Fail() {
    ++failures_;
    EXPECT_EQ(absl::StatusOr<int>(error_).value(), 0);
    return absl::OkStatus();
  }

  void ExpectStatusDecides(int retryable_runs = 3) {
    for (const absl::Status& error : {absl::InvalidArgumentError("no month"), absl::UnavailableError("down")}) {
      error_ = error;
      failures_ = 0;
      const TaskId id = Enqueue("t", {.max_attempts = 3});
      RunAll();
      const TaskInfo task = Get(id);
      ASSERT_EQ(task.state, TaskState::kDead);
      EXPECT_EQ(failures_, absl::IsUnavailable(error) ? retryable_runs : 1);
      EXPECT_EQ(task.attempts.back().error_type, absl::StatusCodeToString(error.code()));
      EXPECT_THAT(task.attempts.back().error_message, ::testing::StartsWith(std::string(error.message())));
    }
  }

 private:
  absl::Status error_;
  int failures_ = 0;
};

TEST_F(ThrownStatusTest, InHandler) {
  Handle("t", [this](TaskContext&) { return Fail(); });
  ExpectStatusDecides();
}

TEST_F(ThrownStatusTest, InBatchHandler) {
  worker_.RegisterRawBatch("t",
                           [this](std::span<const RawBatchTask>) { return std::vector{Outcome::FromStatus(Fail())}; });
  ExpectStatusDecides();
}

TEST_F(ThrownStatusTest, InMiddleware) {
  Handle("t");
  worker_.Use([this](TaskContext&, std::string_view, const RawHandler&) { return Outcome::FromStatus(Fail()); });
  ExpectStatusDecides();
}

TEST_F(ThrownStatusTest, InStepWithItsOwnRetries) {
  Handle("t", [this](TaskContext& context) {
    return context.Step("query", {.max_attempts = 5, .initial_backoff = absl::Minutes(1), .backoff_jitter = 0},
                        [this] { return Fail(); });
  });
  ExpectStatusDecides(5);
}

TEST_F(ThrownStatusTest, InParallelStep) {
  Handle("t", [this](TaskContext& context) {
    return context.Parallel({[&] { return context.Step("query", [this] { return Fail(); }); },
                             [&] { return context.Sleep("pause", absl::Hours(1)); }});
  });
  ExpectStatusDecides();
}

TEST_F(ThrownStatusTest, ThrownOkStatusDoesNotCompleteTheTask) {
  Handle("t", [](TaskContext&) -> absl::Status { throw absl::OkStatus(); });
  const TaskId id = Enqueue("t", {.max_attempts = 1});
  RunAll();
  EXPECT_EQ(Get(id).state, TaskState::kDead);
}

}  // namespace
}  // namespace penstock

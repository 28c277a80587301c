#include "worker/testing/test_context.h"

#include <cmath>
#include <future>
#include <stdexcept>
#include <thread>

#include "client/json.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock {
namespace {

using ::testing::ElementsAre;

absl::StatusOr<int> ExportPages(TaskContext& context, int pages) {
  context.Progress(50, "half");
  context.Log("exporting");
  EXPECT_TRUE(context.SaveCheckpoint("page 1").ok());
  EXPECT_TRUE(context.Enqueue(context.queue(), context.type(), "next").ok());
  context.Progress(100);
  if (pages == 0) return absl::UnavailableError("no pages");
  return pages;
}

TEST(TestContextTest, RecordsReportsAndFollowUps) {
  const auto test = TestContext::Create().value();
  EXPECT_THROW(test->outcome(), std::runtime_error);
  EXPECT_EQ(test->Run(ExportPages, 3).value(), 3);
  EXPECT_THAT(test->progress(), ElementsAre(TestContext::Progress{50, "half"}, TestContext::Progress{100}));
  EXPECT_THAT(test->logs(), ElementsAre("exporting"));
  EXPECT_THAT(test->checkpoints(), ElementsAre("page 1"));
  ASSERT_EQ(test->follow_ups().size(), 1U);
  EXPECT_EQ(test->follow_ups()[0].payload, "next");
  EXPECT_EQ(test->task().state, TaskState::kCompleted);
  EXPECT_TRUE(test->steps().empty());
  EXPECT_THROW(test->Run([](TaskContext&) {}), std::runtime_error);
}

TEST(TestContextTest, FailureDropsFollowUps) {
  const auto test = TestContext::Create({.task = {.options = {.max_attempts = 2}}, .attempt = 2}).value();
  EXPECT_EQ(test->Run(ExportPages, 0).status(), absl::UnavailableError("no pages"));
  EXPECT_EQ(test->outcome().kind(), Outcome::Kind::kRetry);
  EXPECT_TRUE(test->follow_ups().empty());
  EXPECT_EQ(test->task().state, TaskState::kDead);
}

TEST(TestContextTest, ContextDescribesTheTask) {
  for (const int attempt : {1, 3}) {
    const EnqueueOptions options{.max_attempts = attempt,
                                 .delay = absl::Hours(1),
                                 .headers = {{"tenant", "a"}},
                                 .worker_labels = {{"gpu", "yes"}}};
    const auto test =
        TestContext::Create({.task = {"q", "t", "", options}, .attempt = attempt, .checkpoint = "saved"}).value();
    const auto describe = [](TaskContext& context) {
      return context.type() + context.headers().at("tenant") + context.checkpoint() + std::to_string(context.attempt());
    };
    EXPECT_EQ(test->Run(describe).value(), "tasaved" + std::to_string(attempt));
    EXPECT_TRUE(test->checkpoints().empty());
  }
}

TEST(TestContextTest, RejectsWhatProductionRejects) {
  const std::string large(1 << 20, 'x');
  EXPECT_TRUE(absl::IsInvalidArgument(TestContext::Create({.attempt = 21}).status()));
  EXPECT_TRUE(absl::IsInvalidArgument(TestContext::Create({.checkpoint = large}).status()));
  const auto test = TestContext::Create().value();
  EXPECT_TRUE(absl::IsInvalidArgument(test->Run([&](TaskContext& context) { return context.SaveCheckpoint(large); })));
  EXPECT_TRUE(test->checkpoints().empty());
}

TEST(TestContextTest, ReturnsOutcomesAndRethrows) {
  int runs = 0;
  const auto handler = [&](TaskContext&, int number) -> OutcomeOr<int> {
    ++runs;
    if (number < 0) throw std::out_of_range("negative");
    if (number == 0) return Outcome::Release();
    if (number == 1) return absl::NotFoundError("one");
    return number;
  };
  EXPECT_EQ(TestContext::Create().value()->Run(handler, 7).value(), 7);
  EXPECT_EQ(TestContext::Create().value()->Run(handler, 0).status().code(), absl::StatusCode::kAborted);
  EXPECT_EQ(TestContext::Create().value()->Run(handler, 1).status(), absl::NotFoundError("one"));
  EXPECT_THROW(TestContext::Create().value()->Run(handler, -1).IgnoreError(), std::out_of_range);
  EXPECT_EQ(runs, 4);
}

TEST(TestContextTest, ReturnsAThrownSuspension) {
  const auto test = TestContext::Create().value();
  const auto handler = [](TaskContext& context) { return context.WaitForSignal("go").value().value_or(""); };
  EXPECT_TRUE(IsSuspended(test->Run(handler).status()));
  EXPECT_EQ(test->task().state, TaskState::kBlocked);
}

TEST(TestContextTest, RejectsAResultThatCannotBeEncoded) {
  const auto test = TestContext::Create().value();
  EXPECT_FALSE(test->Run([](TaskContext&) { return nlohmann::json{{"tax", std::nan("")}}; }).ok());
  EXPECT_EQ(test->task().state, TaskState::kDead);
}

TEST(TestContextTest, CancelsBeforeTheRun) {
  const auto test = TestContext::Create().value();
  test->Cancel(CancelReason::kShutdown);
  test->Run([](TaskContext& context) {
    EXPECT_EQ(context.cancel_reason(), CancelReason::kShutdown);
    return Outcome::Retry({"stopped", "", ""});
  });
  EXPECT_EQ(test->outcome().kind(), Outcome::Kind::kRelease);
}

TEST(TestContextTest, CancelsDuringTheRun) {
  const auto test = TestContext::Create().value();
  std::promise<void> started;
  const std::jthread canceller([&test, running = started.get_future()] {
    running.wait();
    test->Cancel();
  });
  test->Run([&](TaskContext& context) {
    started.set_value();
    context.WaitForCancel(absl::InfiniteDuration());
    return Outcome::Retry({"stopped", "", ""});
  });
  EXPECT_EQ(test->outcome().kind(), Outcome::Kind::kCancelled);
  EXPECT_EQ(test->task().state, TaskState::kCancelled);
}

TEST(TestContextTest, RunsStepsUntilOneWaits) {
  const auto test = TestContext::Create().value();
  ASSERT_TRUE(test->Signal("approved", {.data = "ada"}).ok());
  EXPECT_TRUE(IsSuspended(test->Run([](TaskContext& context) {
    EXPECT_EQ(context.Step("load", [] { return std::string("rows"); }).value(), "rows");
    EXPECT_EQ(context.WaitForSignal("approved").value(), "ada");
    return context.Call("child", {.type = "test"}).status();
  })));
  EXPECT_EQ(test->steps().size(), 3U);
  EXPECT_THAT(test->outcome().awaited_steps(), ElementsAre("child"));
  EXPECT_TRUE(test->follow_ups().empty());
}

TEST(TestContextTest, KeepsTheStepsOfACompletedTask) {
  const auto test = TestContext::Create().value();
  EXPECT_TRUE(test->Run([](TaskContext& context) { return context.Step("load", [] {}); }).ok());
  EXPECT_EQ(test->steps().at(0).name, "load");
}

TEST(TestContextTest, BlockedHandlerTimesOut) {
  const auto test = TestContext::Create({.timeout = absl::Milliseconds(100)}).value();
  EXPECT_THROW(test->Run([](TaskContext& context) { context.WaitForCancel(absl::InfiniteDuration()); }),
               std::runtime_error);
}

}  // namespace
}  // namespace penstock

#include "worker/testing/test_queue.h"

#include <stdexcept>

#include "gmock/gmock.h"
#include "tests/unit/worker/testing/fixture.h"

namespace penstock {
namespace {

using ::testing::HasSubstr;

TEST_F(TestQueueTest, SkipsDelaysAndBackoffsAndRunsFollowUps) {
  Handle("first", [](TaskContext& context) {
    if (context.attempt() < 3) return absl::UnavailableError("down");
    return context.Enqueue("q", "second", "", {.delay = absl::Hours(2)});
  });
  Handle("second");
  Enqueue("first", {.delay = absl::Hours(1), .initial_backoff = absl::Minutes(10), .backoff_jitter = 0});
  RunAll();
  EXPECT_EQ(runs_, 4);
  EXPECT_EQ(Skipped(), absl::Minutes(210));
  EXPECT_EQ(queue_->Tasks("second").value().at(0).state, TaskState::kCompleted);
}

TEST_F(TestQueueTest, RunsManyTasksWithKeysAndRetries) {
  Handle("t", [](TaskContext& context) { return context.attempt() == 1 ? absl::AbortedError("") : absl::OkStatus(); });
  for (int i = 0; i < 60; ++i) {
    queue_->client().EnqueueAsync({"q", "t", "", {.key = i < 10 ? "key" : ""}}, [](const auto&) {});
  }
  RunAll();
  EXPECT_EQ(runs_, 120);
}

TEST_F(TestQueueTest, KeepsFinishedTasksUnlessConfiguredOtherwise) {
  Handle("t");
  Handle("dead", [](TaskContext&) { return absl::NotFoundError("gone"); });
  ASSERT_TRUE(queue_->client().Enqueue("q", "t", "input", {.headers = {{"tenant", "a"}}}).ok());
  Enqueue("t", {.result_retention = absl::ZeroDuration()});
  Enqueue("dead");
  ASSERT_EQ(queue_->RunFor(worker_, absl::Hours(24 * 300)), absl::OkStatus());
  const std::vector<TaskInfo> tasks = queue_->Tasks().value();
  ASSERT_EQ(tasks.size(), 2U);
  EXPECT_EQ(tasks[0].payload, "input");
  EXPECT_EQ(tasks[0].headers.at("tenant"), "a");
}

TEST_F(TestQueueTest, ASwallowedSuspensionStillSuspends) {
  const auto wait = [](TaskContext& context) {
    return context.WaitForSignal("go").value() ? absl::OkStatus() : absl::AbortedError("timeout");
  };
  Handle("throws", wait);
  Handle("catches", [&](TaskContext& context) {
    try {
      return wait(context);
    } catch (const std::exception&) {
      return absl::OkStatus();
    }
  });
  const TaskId throws = Enqueue("throws");
  const TaskId catches = Enqueue("catches");
  RunAll();
  EXPECT_EQ(Get(catches).state, TaskState::kBlocked);
  EXPECT_EQ(Get(throws).state, TaskState::kBlocked);
}

TEST_F(TestQueueTest, RunForStopsAtItsEnd) {
  Handle("t", [](TaskContext& context) { return context.Enqueue("q", "t", "", {.delay = absl::Hours(1)}); });
  Enqueue("t");
  ASSERT_EQ(queue_->RunFor(worker_, absl::ZeroDuration()), absl::OkStatus());
  EXPECT_EQ(runs_, 1);
  ASSERT_EQ(queue_->RunFor(worker_, absl::Hours(3)), absl::OkStatus());
  EXPECT_EQ(runs_, 4);
  EXPECT_EQ(Skipped(), absl::Hours(3));
  EXPECT_TRUE(absl::IsInvalidArgument(queue_->RunFor(worker_, absl::InfiniteDuration())));
}

TEST_F(TestQueueTest, SkipsRateLimitsAndCooldowns) {
  ASSERT_TRUE(queue_->client().Throttles().Create({.name = "api", .rate = ThrottleRate{1, absl::Minutes(1)}}).ok());
  worker_.RegisterRaw("t", [this](TaskContext&, std::string_view) {
    return ++runs_ == 1 ? Outcome::Snooze(absl::Hours(1), CoolScope::kQueue) : Outcome::Done();
  });
  for (int i = 0; i < 3; ++i) Enqueue("t");
  RunAll();
  EXPECT_EQ(runs_, 4);
  EXPECT_GE(Skipped(), absl::Minutes(62));
}

TEST_F(TestQueueTest, WaitingForASignalIsIdle) {
  Handle("t", [](TaskContext& context) {
    const bool approved = context.WaitForSignal("approved", {.timeout = absl::Hours(2)}).value().has_value();
    return approved ? absl::OkStatus() : absl::FailedPreconditionError("not approved");
  });
  const TaskId approved = Enqueue("t");
  const TaskId ignored = Enqueue("t");
  RunAll();
  ASSERT_TRUE(queue_->client().SignalTask(approved, "approved").ok());
  RunAll();
  EXPECT_EQ(Skipped(), absl::ZeroDuration());
  EXPECT_EQ(Get(approved).state, TaskState::kCompleted);
  EXPECT_EQ(Get(ignored).state, TaskState::kBlocked);
  ASSERT_EQ(queue_->RunFor(worker_, absl::Hours(2)), absl::OkStatus());
  EXPECT_EQ(Get(ignored).state, TaskState::kDead);
}

TEST_F(TestQueueTest, StoppedWorkflowIsIdle) {
  int naps = 0;
  Handle("t", [&](TaskContext& context) { return context.Sleep(std::to_string(++naps), absl::Hours(1)); });
  const TaskId id = Enqueue("t");
  RunAll();
  EXPECT_EQ(Get(id).stop.value().step, "1");
  EXPECT_EQ(Skipped(), absl::Hours(1));
}

TEST_F(TestQueueTest, RunsGraphsChildrenAndStepRetries) {
  int bodies = 0;
  const auto flaky = [&] { return ++bodies % 2 == 1 ? absl::UnavailableError("down") : absl::OkStatus(); };
  Handle("child", [](TaskContext& context) { return context.Sleep("pause", absl::Hours(1)); });
  Handle("parent", [&](TaskContext& context) {
    context.Step("short", {.initial_backoff = absl::Milliseconds(1), .backoff_jitter = 0}, flaky).IgnoreError();
    context.Step("long", {.initial_backoff = absl::Hours(1), .backoff_jitter = 0}, flaky).IgnoreError();
    return context.Map("all", std::vector<int>(20), [](int) { return NewTask{.type = "child"}; }).status();
  });
  Workflow flow{.name = "flow"};
  flow.AddSleep("wait", absl::Hours(1)).Add("work", {.type = "parent"}, {.depends_on = {"wait"}});
  const TaskId id = queue_->client().Enqueue(flow.ToTask("q")).value().id;
  RunAll();
  EXPECT_EQ(Get(id).state, TaskState::kCompleted);
  EXPECT_EQ(bodies, 4);
  EXPECT_EQ(Skipped(), absl::Hours(3));
}

TEST_F(TestQueueTest, ReplayKeepsAStepsFollowUpAndException) {
  struct CardDeclined : std::runtime_error {
    using std::runtime_error::runtime_error;
  };
  RegisterStepException<CardDeclined>();
  Handle("mail");
  Handle("order", [](TaskContext& context) {
    try {
      return context.Step("charge", [] { throw CardDeclined("declined"); });
    } catch (const CardDeclined&) {
      EXPECT_TRUE(context.Step("notify", [&] { return context.Enqueue("q", "mail", ""); }).ok());
    }
    return context.Sleep("pause", absl::Hours(1));
  });
  const TaskId id = Enqueue("order", {.max_attempts = 1});
  RunAll();
  EXPECT_EQ(Get(id).state, TaskState::kCompleted);
  EXPECT_EQ(queue_->Tasks("mail").value().size(), 1U);
}

TEST_F(TestQueueTest, RunsMiddlewareAndHooks) {
  std::atomic<int> failures = 0;
  std::vector<std::string> events;
  WorkerOptions options{.queues = {"q"}, .token_file = "/nonexistent"};
  options.enqueue_middleware = {[](NewTask& task) {
    task.payload = "+";
    return absl::OkStatus();
  }};
  options.hooks.on_start = [&](const std::stop_token&) {
    events.emplace_back("start");
    return absl::OkStatus();
  };
  options.hooks.on_stop = [&] { events.emplace_back("stop"); };
  options.hooks.on_failed = [&](const TaskDelivery&, const HandlerError&) { ++failures; };
  options.hooks.on_dead = [&](const TaskDelivery&, const HandlerError&) { Enqueue("alert"); };
  Worker worker(options);
  worker.Use([&](TaskContext& context, std::string_view payload, const RawHandler& next) {
    events.push_back(context.type() + std::string(payload));
    return next(context, payload);
  });
  worker.RegisterRaw("t", [](TaskContext&, std::string_view) { return Outcome::Retry({"down", "", ""}); });
  worker.RegisterRaw("alert", [](TaskContext& context, std::string_view payload) {
    return payload.empty() ? Outcome::FromStatus(context.Enqueue("q", "alert", "")) : Outcome::Done();
  });
  Enqueue("t", {.max_attempts = 2});
  ASSERT_EQ(queue_->RunUntilIdle(worker), absl::OkStatus());
  EXPECT_THAT(events, ::testing::ElementsAre("start", "t", "t", "alert", "alert+", "stop"));
  EXPECT_EQ(failures, 2);
}

TEST_F(TestQueueTest, PeriodicTasksFireOnlyWhenTimePasses) {
  Handle("t");
  worker_.Periodic({.times = {.cron = "@hourly"}, .task = {.queue = "q", .type = "t"}});
  ASSERT_EQ(queue_->RunFor(worker_, absl::Hours(5)), absl::OkStatus());
  RunAll();
  EXPECT_EQ(runs_, 5);
}

TEST_F(TestQueueTest, TaskWithoutAHandlerIsAnError) {
  Handle("t", [](TaskContext& context) { return context.Call("child", {.type = "other"}).status(); });
  Enqueue("t");
  const absl::Status status = queue_->RunUntilIdle(worker_);
  EXPECT_TRUE(absl::IsFailedPrecondition(status));
  EXPECT_THAT(status.ToString(), HasSubstr("type other in queue q"));

  queue_ = TestQueue::Create({.external_types = {"other"}}).value();
  Enqueue("t");
  RunAll();
  EXPECT_EQ(queue_->Tasks("other").value().at(0).state, TaskState::kAvailable);
}

TEST_F(TestQueueTest, EndlessLoopIsAnError) {
  Handle("chain", [](TaskContext& context) { return context.Enqueue("q", "chain", ""); });
  worker_.RegisterRaw("snooze", [](TaskContext&, std::string_view) { return Outcome::Snooze(absl::Hours(1)); });
  for (const std::string type : {"chain", "snooze"}) {
    queue_ = TestQueue::Create({.max_runs = 20}).value();
    Enqueue(type);
    const absl::Status status = queue_->RunUntilIdle(worker_);
    EXPECT_TRUE(absl::IsResourceExhausted(status));
    EXPECT_THAT(status.ToString(), HasSubstr("type " + type));
  }
}

TEST_F(TestQueueTest, BlockedHandlerIsAnError) {
  queue_ = TestQueue::Create({.timeout = absl::Milliseconds(100)}).value();
  Handle("t", [](TaskContext& context) {
    context.WaitForCancel(absl::InfiniteDuration());
    return absl::CancelledError("stopped");
  });
  Enqueue("t");
  EXPECT_TRUE(absl::IsDeadlineExceeded(queue_->RunUntilIdle(worker_)));
}

TEST_F(TestQueueTest, InvalidWorkerIsAnError) {
  Handle("t");
  Handle("t");
  EXPECT_TRUE(absl::IsInvalidArgument(queue_->RunUntilIdle(worker_)));
  Worker oversized({.queues = {"q"}, .concurrency = 5'000});  // only the broker knows this limit
  oversized.RegisterRaw("t", [](TaskContext&, std::string_view) { return Outcome::Done(); });
  EXPECT_THAT(queue_->RunUntilIdle(oversized).ToString(), HasSubstr("concurrency"));
}

}  // namespace
}  // namespace penstock

#include <csignal>
#include <stdexcept>

#include "penstock/v1/worker_service.pb.h"
#include "tests/unit/worker/runtime/library_fixture.h"
#include "worker/hooks/attempt.h"

namespace penstock::library_test {

class HooksTest : public LibraryTest {
 protected:
  HooksTest() {
    options_.hooks = {
        .on_stop = [this] { events_.Add("stop"); }, .on_failed = Record("failed"), .on_dead = Record("dead")};
  }
  WorkerHooks::FailureHook Record(const std::string& name) {
    return [this, name](const TaskDelivery& task, const HandlerError& error) {
      events_.Add(task.payload + " " + name + " " + error.type);
    };
  }
  static Outcome Reject(TaskContext&, std::string_view) { return Outcome::Reject({.type = "no", .message = "never"}); }

  const EnqueueOptions twice_ = {.max_attempts = 2, .initial_backoff = absl::Milliseconds(1)};
};

TEST_F(HooksTest, EveryKindOfFailureIsReportedBeforeTheStopHook) {
  Worker worker(options_);
  worker.RegisterRaw("t", [](TaskContext& context, std::string_view payload) {
    if (payload == "retry") return Outcome::Retry({.type = "busy"});
    if (payload == "reject") return Reject(context, payload);
    if (payload == "slow") context.WaitForCancel(kLong);
    if (payload == "refused") {
      Workflow cycle{.name = "cycle"};
      cycle.Add("a", {.type = "t"}, {.depends_on = {"b"}}).Add("b", {.type = "t"}, {.depends_on = {"a"}});
      EXPECT_TRUE(context.Enqueue(cycle.ToTask("q")).ok());
    }
    return Outcome::Done(std::string(payload == "huge" ? context.result_bytes_max() + 1 : 0, 'x'));
  });
  ASSERT_TRUE(worker.Start().ok());
  for (const char* payload : {"fine", "retry", "reject", "huge"}) Finish({"q", "t", payload, twice_});
  Finish({"q", "t", "refused", twice_});
  Finish({"q", "t", "slow", {.max_attempts = 1, .run_timeout = absl::Seconds(1)}});
  worker.Stop();
  worker.Stop();
  EXPECT_THAT(events_.With("fine"), ElementsAre());
  EXPECT_THAT(events_.With("retry"),
              ::testing::UnorderedElementsAre("retry failed busy", "retry failed busy", "retry dead busy"));
  EXPECT_THAT(events_.With("reject"), ElementsAre("reject failed no", "reject dead no"));
  EXPECT_THAT(events_.With("huge"), ElementsAre("huge failed result too large", "huge dead result too large"));
  EXPECT_THAT(events_.With("refused"), ElementsAre("refused failed invalid outcome", "refused dead invalid outcome"));
  EXPECT_THAT(events_.With("slow"), ElementsAre("slow failed timeout", "slow dead timeout"));
  ASSERT_EQ(events_.With("stop").size(), 1);
  EXPECT_EQ(events_.With().back(), "stop");
}

TEST_F(HooksTest, LastAttemptThatStoresAStepIsNotFatal) {
  int runs = 0;
  Worker worker(options_);
  worker.RegisterRaw("t", [&](TaskContext& context, std::string_view) {
    if (++runs > 1) {
      EXPECT_TRUE(context.Step("s", [] {}).ok());
    }
    return Outcome::Retry({.type = std::to_string(runs)});
  });
  ASSERT_TRUE(worker.Start().ok());
  Finish({"q", "t", "p", twice_});
  worker.Stop();
  EXPECT_THAT(events_.With("dead"), ElementsAre("p dead 3"));
}

TEST_F(HooksTest, ShutdownDuringTheOnlyAttemptIsFatal) {
  options_.drain_grace = absl::ZeroDuration();
  Worker worker(options_);
  worker.RegisterRaw("t", [&](TaskContext& context, std::string_view) {
    events_.Add("running");
    context.WaitForCancel(kLong);
    return Outcome::Cancelled();
  });
  ASSERT_TRUE(worker.Start().ok());
  ASSERT_TRUE(client_->Enqueue("q", "t", "p", {.max_attempts = 1}).ok());
  ASSERT_TRUE(events_.Await("running"));
  worker.Stop();
  EXPECT_THAT(events_.With(), ElementsAre("running", "p dead interrupted", "stop"));
}

TEST_F(HooksTest, TaskThatNeverRanReachesTheDeadHook) {
  Worker worker(options_);
  worker.RegisterRaw("t", Succeed);
  ASSERT_TRUE(worker.Start().ok());
  EnqueueOptions unserved;
  unserved.worker_labels = {{"gpu", "yes"}};
  unserved.start_within = absl::Milliseconds(1);
  ASSERT_TRUE(client_->Enqueue("q", "t", "p", unserved).ok());
  ASSERT_TRUE(events_.Await("dead"));
  worker.Stop();
  EXPECT_THAT(events_.With(), ElementsAre("p dead expired", "stop"));
}

TEST_F(HooksTest, UnconfirmedDeathIsCheckedWithTheBroker) {
  const auto runner = std::make_shared<worker_hooks::Runner>(1);
  const auto reject = [&](const char* name, int sends, bool stale, TaskState state) {
    const auto hooks = std::make_shared<worker_hooks::FailureHooks>();
    hooks->on_dead = Record("dead");
    hooks->get_task = [state](TaskId) { return TaskInfo{.state = state}; };
    worker_hooks::Attempt attempt(runner, hooks, {.payload = name});
    attempt.OnOutcome(Outcome::Reject({.type = "no"}));
    for (int i = 0; i < sends; ++i) attempt.OnSent({});
    if (!stale) return;
    v1::Refusal refusal;
    refusal.set_reason(v1::Refusal::REASON_STALE_LEASE);
    attempt.OnRefused(refusal);
    attempt.OnAcknowledged();
  };
  reject("unsent", 0, false, TaskState::kDead);
  reject("lost", 1, false, TaskState::kRunning);
  reject("arrived", 1, false, TaskState::kDead);
  reject("stale", 1, true, TaskState::kDead);
  reject("resent", 2, true, TaskState::kDead);
  reject("reassigned", 2, true, TaskState::kRunning);
  runner->Close(kLong);
  EXPECT_THAT(events_.With(), ElementsAre("arrived dead no", "resent dead no"));
}

TEST_F(HooksTest, HookMayStopTheWorkerAndThrow) {
  std::optional<Worker> worker;
  options_.hooks.on_failed = [&](const TaskDelivery&, const HandlerError&) {
    worker->Stop();
    throw std::runtime_error("broken hook");
  };
  worker.emplace(options_).RegisterRaw("t", Reject);
  ASSERT_TRUE(client_->Enqueue("q", "t", "p").ok());
  EXPECT_TRUE(worker->Run().ok());
  EXPECT_THAT(events_.With(), ElementsAre("p dead no", "stop"));
  EXPECT_EQ(log_.With("broken hook").size(), 1);
}

TEST_F(HooksTest, StartHookCanFailTheStart) {
  int calls = 0;
  options_.hooks.on_start = [&](const std::stop_token&) {
    if (++calls == 1) throw std::runtime_error("no database");
    return calls == 2 ? absl::UnavailableError("no cache") : absl::OkStatus();
  };
  Worker worker(options_);
  worker.RegisterRaw("t", Succeed);
  EXPECT_THAT(worker.Start().ToString(), HasSubstr("no database"));
  EXPECT_TRUE(absl::IsUnavailable(worker.Run()));
  EXPECT_THAT(events_.With(), ElementsAre());
  ASSERT_TRUE(worker.Start().ok());
  EXPECT_EQ(Finish({"q", "t"}).state, TaskState::kCompleted);
}

TEST_F(HooksTest, SignalInterruptsTheStartHook) {
  options_.hooks.on_start = [&](const std::stop_token& stop) {
    const std::stop_callback note(stop, [&] { events_.Add("interrupted"); });
    std::raise(SIGTERM);
    events_.Await("interrupted");
    return absl::OkStatus();
  };
  Worker worker(options_);
  worker.RegisterRaw("t", Succeed);
  EXPECT_TRUE(worker.Run().ok());
  EXPECT_THAT(events_.With(), ElementsAre("interrupted", "stop"));
}

TEST_F(HooksTest, DeadEventIsRetriedUntilTheHookSucceeds) {
  ASSERT_TRUE(client_->Queues().Create("events", {}).ok());
  ASSERT_TRUE(client_->Queues().Create("q", {.events = EventSettings{"events", {TaskState::kDead}}}).ok());
  std::vector<DeadEvent> seen;
  Worker worker(options_);
  worker.RegisterRaw("t", Reject);
  worker.OnDeadEvent("events", [&](const DeadEvent& event) {
    seen.push_back(event);
    if (seen.size() == 1) return absl::InvalidArgumentError("not yet");
    events_.Add("handled");
    return absl::OkStatus();
  });
  ASSERT_TRUE(worker.Start().ok());
  const TaskId id = Finish({"q", "t", "", {.unique_key = "u", .key = "k", .group = "g", .tags = {"a"}}}).id;
  ASSERT_TRUE(events_.Await("handled"));
  EXPECT_NE(seen[0].id, "");
  EXPECT_THAT(seen[1], ::testing::FieldsAre(seen[0].id, id, "q", "t", 1, ElementsAre("a"), "u", "k", "g", "rejected",
                                            "no", "never", ""));
}

}  // namespace penstock::library_test

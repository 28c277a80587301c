#include <string>
#include <vector>

#include "broker/core/recovery/rebuild.h"
#include "broker/storage/keys.h"
#include "gtest/gtest.h"
#include "tests/simulation/breaker/breaker_core.h"

namespace penstock::broker::breaker {
namespace {

constexpr OutcomeKind kFails = OutcomeKind::kFailed;
constexpr OutcomeKind kSucceeds = OutcomeKind::kCompleted;

void OpenCircuit(BreakerCore& core) {
  core.Enqueue("acme", 40);
  core.EndAll(kFails);
  ASSERT_EQ(core.MeterOf("acme").circuit, CircuitState::kOpen);
  ASSERT_TRUE(core.running.empty());
}

TEST(BreakerTest, AnOutageOfAnHourCausesFewCallsAndNoDeadTask) {
  constexpr uint32_t kSlots = 50;
  BreakerCore core(Settings(), kSlots);
  core.set_check_every(0);
  for (int i = 0; i < 102; ++i) core.Enqueue("acme", 1'000);
  for (int i = 0; i < 20; ++i) core.Enqueue("healthy", 1'000);
  // Earlier successes must not delay the opening.
  for (int i = 0; i < 20; ++i) core.EndAll(kSucceeds);

  int calls = 0;
  for (Span down = 0; down < kHour; down += 10 * kSecond) {
    core.Wait(10 * kSecond);
    ASSERT_EQ(core.running.size(), kSlots) << "the other tenant must fill every slot";
    for (const TaskId task : core.RunningTasks()) {
      const bool affected = core.groups.at(task) == "acme";
      if (affected) ++calls;
      core.End(task, affected ? kFails : kSucceeds);
    }
  }
  EXPECT_LT(calls, 200);
  EXPECT_GT(core.Counters().available, 100'000u);

  for (int second = 0; second < 2'500; ++second) {
    core.Wait(kSecond);
    core.EndAll(kSucceeds);
  }
  EXPECT_EQ(core.Counters().completed_total, 122'000u);
  EXPECT_EQ(core.Counters().dead_total, 0u);
}

TEST(BreakerTest, FailedProbesDoubleTheWaitAndSuccessesDoubleTheProbes) {
  BreakerCore core({.window = 1, .max_open_for = 30 * kSecond}, 20);
  OpenCircuit(core);
  for (const Span open_for : {10 * kSecond, 20 * kSecond, 30 * kSecond}) {
    EXPECT_LE(core.core().next_deadline().wall, core.now().wall + open_for);
    core.Wait(open_for - 1);
    ASSERT_TRUE(core.running.empty());
    core.Wait(1);
    ASSERT_EQ(core.running.size(), 1u);
    core.EndOne(kFails);
  }
  core.Wait(30 * kSecond);
  for (const unsigned expected : {2u, 4u, 8u, 20u}) {
    core.EndOne(kSucceeds);
    core.Restart();
    EXPECT_EQ(core.running.size(), expected);
  }
}

// https://github.com/resilience4j/resilience4j/issues/544
TEST(BreakerTest, AProbeWithAnIgnoredOutcomeIsReplaced) {
  Settings settings{.window = 1};
  settings.error_types = {"Down"};
  BreakerCore core(settings, 5);
  OpenCircuit(core);
  core.Wait(10 * kSecond);
  for (const OutcomeKind kind : {kFails, OutcomeKind::kRejected, OutcomeKind::kSnoozed, OutcomeKind::kReleased}) {
    core.EndOne(kind, kind == kFails ? "BadInput" : "Down");
    EXPECT_EQ(core.MeterOf("acme").circuit, CircuitState::kHalfOpen);
    EXPECT_EQ(core.running.size(), 1u);
  }
}

// https://github.com/svroonland/rezilience/pull/521
TEST(BreakerTest, AProbeThatIsCancelledOrLostIsReplaced) {
  BreakerCore core({.window = 1}, 5);
  OpenCircuit(core);
  core.Wait(10 * kSecond);
  core.Ask<CancelReply>(CancelTaskCommand{Ticket(), core.RunningTasks().at(0), ""});
  core.EndOne(kFails);
  EXPECT_EQ(core.running.size(), 1u);
  core.ReplaceWorker();
  EXPECT_EQ(core.running.size(), 1u);
}

// https://github.com/App-vNext/Polly/issues/219
TEST(BreakerTest, AttemptsFromBeforeTheOpeningDoNotChangeTheCircuit) {
  BreakerCore core({.window = 1}, 8);
  core.Enqueue("acme", 8);
  const std::vector<TaskId> old = core.RunningTasks();
  core.End(old.at(0), kFails);
  const Time opens = core.MeterOf("acme").opens;
  core.Wait(5 * kSecond);
  core.End(old.at(1), kFails);
  EXPECT_EQ(core.MeterOf("acme").opens, opens);
  core.Restart();
  core.Wait(5 * kSecond);
  EXPECT_EQ(core.running.size(), 7u) << "old attempts must not delay the probe";
  core.End(old.at(2), kFails);
  for (size_t i = 3; i < 7; ++i) core.End(old.at(i), kSucceeds);
  EXPECT_EQ(core.MeterOf("acme").circuit, CircuitState::kHalfOpen);
  EXPECT_EQ(core.Manage(ThrottleVerb::kReset).closed_circuits, 1u);
  core.End(old.at(7), kFails);
  EXPECT_EQ(core.MeterOf("acme").circuit, CircuitState::kClosed);
}

TEST(BreakerTest, ABrokenUrgentTaskLetsOthersProbeAndEventuallyDies) {
  BreakerCore core({.window = 1}, 1);
  NewTask urgent;
  urgent.priority = 9;
  const TaskId broken = core.Enqueue("acme", 1, urgent);
  for (int second = 0; second < 100; ++second) {
    if (second % 10 == 0) core.Enqueue("acme", 1);
    if (!core.running.empty()) core.EndOne(core.running.contains(broken) ? kFails : kSucceeds);
    core.Wait(kSecond);
  }
  EXPECT_EQ(core.Counters().dead, 1u);
  EXPECT_EQ(core.Counters().completed_total, 10u);
}

TEST(BreakerTest, BrokenUrgentTasksCannotTakeEveryProbe) {
  BreakerCore core({.window = 1, .max_open_for = 10 * kSecond}, 1);
  core.set_check_every(0);
  NewTask urgent;
  urgent.priority = 9;
  core.Enqueue("acme", 2, urgent);
  const TaskId first_healthy = core.Enqueue("acme", 20);
  for (int second = 0; second < 1'000; ++second) {
    if (!core.running.empty()) core.EndOne(core.RunningTasks().at(0) < first_healthy ? kFails : kSucceeds);
    core.Wait(kSecond);
  }
  EXPECT_EQ(core.Counters().completed_total, 20u);
}

TEST(BreakerTest, AFailedProbeKeepsItsFifoKey) {
  BreakerCore core({.window = 1}, 5);
  NewTask keyed;
  keyed.key = "k";
  const TaskId first = core.Enqueue("acme", 2, keyed);
  for (int i = 0; i < 5; ++i) {
    EXPECT_EQ(core.EndOne(kFails), first);
    core.Wait(6 * kMinute);
  }
  EXPECT_EQ(core.EndOne(kSucceeds), first);
  EXPECT_NE(core.EndOne(kSucceeds), first);
}

TEST(BreakerTest, ATaskWithOneAttemptNeverRunsTwice) {
  BreakerCore core({.window = 1}, 1, /*max_attempts=*/1);
  OpenCircuit(core);
  core.Wait(10 * kSecond);
  core.EndOne(kFails);
  EXPECT_EQ(core.Counters().dead, 2u);
  for (Span down = 0; down < kHour; down += kMinute) {
    core.Wait(kMinute);
    core.EndAll(kFails);
  }
  EXPECT_LE(core.Counters().dead, 17u) << "only the probes may die";
}

TEST(BreakerTest, ExpiredPullAndSqsLeasesOpenTheCircuitAndKeepTheirAttempts) {
  for (const bool sqs : {false, true}) {
    BreakerCore core({.window = 1}, 1);
    NewTask task;
    task.queue = "pulled";
    task.retry.max_attempts = 2;
    core.Enqueue("acme", 2, task);
    pull::PollCommand poll;
    poll.poller.worker_name = "poller";
    poll.poller.queues = {"pulled"};
    poll.poller.sqs = sqs;
    poll.max_tasks = 10;
    for (int round = 0; round < 6; ++round) {
      EXPECT_EQ(core.Ask<pull::PollReply>(poll).tasks.size(), round == 0 ? 2u : 1u);
      core.Wait(poll.duration);
      EXPECT_TRUE(core.Ask<pull::PollReply>(poll).tasks.empty());
      core.Wait(6 * kMinute);
    }
    EXPECT_EQ(core.Counters("pulled").available, 2u);
  }
}

TEST(BreakerTest, AnUpdateKeepsTheCircuitUnlessItChangesTheScopeOrRemovesTheBreaker) {
  ThrottleChange keep, rescope, drop;
  keep.circuit_breaker = Settings();
  keep.max_running = 3;
  rescope.per = ThrottlePer::kType;
  drop.no_circuit_breaker = true;
  for (const ThrottleChange& change : {rescope, drop}) {
    BreakerCore core({.window = 1}, 5);
    OpenCircuit(core);
    core.Wait(10 * kSecond);
    core.Manage(ThrottleVerb::kUpdate, keep);
    EXPECT_EQ(core.running.size(), 1u);
    core.Manage(ThrottleVerb::kUpdate, change);
    EXPECT_EQ(core.running.size(), 3u);
  }
}

TEST(BreakerTest, DeletingTheThrottleReleasesItsTasks) {
  BreakerCore core({.window = 1}, 5);
  OpenCircuit(core);
  core.Manage(ThrottleVerb::kDelete);
  EXPECT_EQ(core.running.size(), 40u) << "without a throttle, the worker prefetches again";
}

TEST(BreakerTest, OnlyAnIdleCircuitIsForgotten) {
  BreakerCore core({.window = 1}, 1);
  core.Enqueue("acme", 1);
  core.EndOne(kFails);
  core.Wait(10 * kSecond);
  core.Wait(2 * kHour);
  core.EndOne(OutcomeKind::kRejected);
  core.Wait(kHour - 1);
  EXPECT_EQ(core.MeterOf("acme").circuit, CircuitState::kHalfOpen);
  core.Wait(1);
  EXPECT_TRUE(core.Manage(ThrottleVerb::kGet).throttle.meters.empty());
}

TEST(BreakerTest, VerifyFindsACircuitWithoutItsThrottle) {
  BreakerCore core({.window = 1}, 1);
  OpenCircuit(core);
  CommitBatch damage;
  damage.Delete(Family::kMeta, Keys(0).Throttle("crm"));
  ASSERT_TRUE(core.store().Commit(damage, true).ok());
  EXPECT_NE(core.Recount().find("has no circuit breaker"), std::string::npos);
}

TEST(BreakerTest, ARepairKeepsTheBreakerAndClosesItsCircuits) {
  struct NothingLost : RebuildListener {
    void OnSaved(const SavedTask&) override {}
    void OnLost(const LostTask& task) override { ADD_FAILURE() << task.why; }
  } listener;
  BreakerCore core({.window = 1}, 1);
  OpenCircuit(core);
  MemoryStore repaired;
  ASSERT_TRUE(RebuildStore(core.options(), core.store(), core.now().wall, &repaired, &listener).ok());
  core.RestartFrom(repaired);
  core.ReplaceWorker();
  EXPECT_EQ(core.MeterOf("acme").circuit, CircuitState::kClosed);
  core.EndOne(kFails);
  EXPECT_EQ(core.MeterOf("acme").circuit, CircuitState::kOpen);
}

}  // namespace
}  // namespace penstock::broker::breaker

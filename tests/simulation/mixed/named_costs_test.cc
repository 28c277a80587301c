// Named costs under a simulated clock: exact amounts, and fairness between large and small tasks.

#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <tuple>

#include "broker/model/throttle.h"
#include "fmt/format.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class NamedCostsTest : public SessionFixture {
 protected:
  static std::string Tokens(uint64_t amount) {
    return fmt::format("named_costs {{ key: 'tokens' value: {} }} ", amount);
  }

  void Limit(const std::string& name, const std::string& unit, ThrottleRate rate, uint32_t max_running = 0,
             ThrottlePer per = ThrottlePer::kAll) {
    const auto change = std::make_shared<ThrottleChange>();
    change->unit = unit;
    change->rate = rate;
    change->max_running = max_running;
    change->per = per;
    Do(ThrottleCommand{{}, ThrottleVerb::kCreate, name, change});
  }
};

TEST_F(NamedCostsTest, AHighRateIsExact) {
  Limit("llm", "tokens", {1'900'000'000, kMinute, 1'900'000'000});  // 31.58 ns per token
  const Time start = driver_.now().wall;
  const TaskId first = Enqueue(Tokens(1'900'000'000));
  const TaskId second = Enqueue(Tokens(950'000'000));
  Advance(start + 30 * kSecond - 1 - driver_.now().wall);
  EXPECT_EQ(Delivered(), Tasks{first});
  Advance(1);
  EXPECT_EQ(Delivered(), Tasks{second});
}

TEST_F(NamedCostsTest, ACancelledClaimantDelaysNobody) {
  Limit("llm", "tokens", {1'000, kHour});
  Complete(Enqueue(Tokens(500)));
  Delivered();
  const TaskId large = Enqueue(Tokens(1'000));
  const TaskId behind = Enqueue(Tokens(10));
  const TaskId beside = Enqueue(Tokens(10) + "priority: 1");
  Advance(kMinute);
  EXPECT_EQ(Delivered(), Tasks{});
  Do(CancelTaskCommand{{}, large, ""});
  EXPECT_EQ(Delivered(), (Tasks{behind, beside}));
}

TEST_F(NamedCostsTest, ATenantThatWaitsForItsOwnLimitHoldsNoSharedOne) {
  Limit("all", "tokens", {1'000, kSecond});
  Limit("tenant", "tokens", {1'000, kHour}, 0, ThrottlePer::kGroup);
  const TaskId first = Enqueue(Tokens(900) + "group: 'a'");
  Enqueue(Tokens(1'000) + "group: 'a'");
  const TaskId other = Enqueue(Tokens(1'000) + "group: 'b'");
  Advance(kSecond);
  EXPECT_EQ(Delivered(), (Tasks{first, other}));
}

TEST_F(NamedCostsTest, AStuckHandlerKeepsItsAmountAcrossARestart) {
  const TaskId stuck = Enqueue(Tokens(6));
  Limit("gpu", "tokens", {}, 10);
  SessionInput input = Outcome(stuck, OutcomeKind::kCompleted);
  input.stuck_changed = true;
  input.stuck_tasks = {stuck};
  Send(input);
  Restart({}, {stuck});
  const TaskId fitting = Enqueue(Tokens(4));
  const TaskId waiting = Enqueue(Tokens(6));
  EXPECT_EQ(Delivered(), (Tasks{stuck, fitting}));
  Restart({fitting});
  EXPECT_EQ(Delivered(), Tasks{waiting});
}

TEST_F(NamedCostsTest, AConcurrencyLimitReleasesTheAverageThatItAssumed) {
  Limit("gpu", "tokens", {}, 10);
  const auto running = [this] {
    return std::get<ThrottleReply>(Do(ThrottleCommand{{}, ThrottleVerb::kGet, "gpu", nullptr}).value).throttle.running;
  };
  Complete(Enqueue(Tokens(6)));
  const TaskId missing = Enqueue();
  Complete(Enqueue(Tokens(2)));
  Restart({missing});
  EXPECT_EQ(running(), 6U);
  Enqueue();
  EXPECT_EQ(running(), 10U);
  Complete(missing);
  EXPECT_EQ(running(), 4U);
}

TEST_F(NamedCostsTest, RefundsNeverLetUsageExceedTheBurst) {
  Limit("llm", "tokens", {1'000, kSecond, 1'000});
  std::seed_seq seed{64};
  std::mt19937 random(seed);
  std::map<TaskId, uint64_t> running;
  Time full = 0;  // of a bucket that is charged the actual amounts when the runs start
  int waiting = 0;
  for (int turn = 0; turn < 600; ++turn) {
    if (random() % 8 == 0) Advance(static_cast<Span>(random() % 900) * kMilli);
    if (waiting == 0 && random() % 2 == 0) {
      Enqueue(Tokens(400));
      ++waiting;
    }
    if (!running.empty() && random() % 4 == 0) {
      const auto run = running.extract(std::next(running.begin(), static_cast<int>(random() % running.size())));
      Do(costs::ReportCommand{{}, run.key(), tokens_[run.key()], {{"tokens", run.mapped()}}});
      Complete(run.key());
    }
    for (const TaskId task : Delivered()) {
      --waiting;
      running[task] = random() % 2 * 400;
      full = std::max(full, driver_.now().wall) + static_cast<Span>(running[task]) * kMilli;
      // A start is seen a few commands late.
      ASSERT_LE(full - driver_.now().wall, kSecond + 5 * kMilli) << "turn " << turn;
    }
  }
  EXPECT_GT(tokens_.size(), 50U);
}

// Each of the queues "a" and "b" has a worker, whose tasks run for one to three ticks.
class CostContentionTest : public NamedCostsTest {
 protected:
  static constexpr Span kTick = 10 * kMilli;
  static constexpr ThrottleRate kRate = {1'000, kSecond, 1'000};

  void StartWorkers(uint32_t slots) {
    driver_.set_check_every(200);
    for (const std::string queue : {"a", "b"}) {
      OpenSessionCommand open;
      open.stream = driver_.NewTicket();
      open.session_id = queue;
      open.queues = {queue};
      open.types = {{"t", 0}};
      open.concurrency = slots;
      open.lease = kHour;
      Collect(driver_.Step(open));
      SessionInput input;
      input.stream = open.stream;
      input.credit = 1'000'000;
      Collect(driver_.Step(input));
    }
  }

  void Add(const std::string& name, const std::string& options, size_t count) {
    EnqueueCommand command = MakeEnqueue(options + " tags: '" + name + "'");
    command.tasks.resize(count, command.tasks.front());
    Collect(driver_.Step(command));
  }

  void RunFor(Span duration) {
    for (Span passed = 0; passed < duration; passed += kTick) {
      Collect(driver_.Advance(kTick));
      while (!outcomes_.empty() && outcomes_.begin()->first <= driver_.now().wall) {
        Collect(driver_.Step(outcomes_.extract(outcomes_.begin()).mapped()));
      }
    }
  }

  std::map<std::string, int> starts_;
  uint64_t tokens_used_ = 0;

 private:
  void Collect(const Effects& effects) {
    for (const SessionMessage& message : effects.session_messages) {
      for (const Delivery& delivery : message.deliveries) {
        v1::TaskSpec spec;
        ASSERT_TRUE(spec.ParseFromString(std::string(delivery.spec)));
        const int number = ++starts_[spec.tags(0)];
        tokens_used_ += spec.named_costs().at("tokens");
        tokens_[delivery.task] = delivery.token;
        SessionInput input = Outcome(delivery.task, OutcomeKind::kCompleted);
        input.stream = message.stream;
        outcomes_.emplace(driver_.now().wall + (1 + number % 3) * kTick, input);
      }
    }
  }

  std::multimap<Time, SessionInput> outcomes_;
};

TEST_F(CostContentionTest, PrioritiesApplyAndTheWholeRateIsUsed) {
  Limit("llm", "tokens", kRate);
  Add("low", Tokens(100) + "queue: 'a' priority: 1", 500);
  Add("high", Tokens(100) + "queue: 'a' priority: 9", 500);
  StartWorkers(8);
  RunFor(10 * kSecond + 5 * kTick);
  EXPECT_EQ(tokens_used_, 11'000U);
  EXPECT_GE(starts_["low"], 5);
  EXPECT_GE(starts_["high"], 3 * starts_["low"]);
}

// The limits, the lane of the large tasks, and the slots of each worker.
class CostStarvationTest : public CostContentionTest,
                           public ::testing::WithParamInterface<std::tuple<std::string, std::string, uint32_t>> {};

TEST_P(CostStarvationTest, LargeAndSmallTasksBothRun) {
  const auto& [limits, lane, slots] = GetParam();
  const bool concurrency = limits == "concurrency";
  const ThrottleRate rate = limits == "window" ? ThrottleRate{1'000, kSecond} : kRate;
  Limit("llm", "tokens", concurrency ? ThrottleRate() : rate, concurrency ? 1'000 : 0);
  if (limits == "requests") Limit("second", "requests", {8, kSecond, 8});
  if (limits == "paced tenants") Limit("second", "requests", {8, kSecond, 1}, 0, ThrottlePer::kGroup);
  if (limits == "tenants") Limit("second", "tokens", {900, kSecond, 1'000}, 0, ThrottlePer::kGroup);
  if (limits == "tasks") Limit("second", "", {12, kSecond, 1});
  Add("small", Tokens(150) + "queue: 'a' group: 'g'", 4'000);
  StartWorkers(slots);
  RunFor(kSecond);
  starts_.clear();
  Add("large", Tokens(1'000) + lane, 1'000);
  // A window opens once per period, so it has fewer turns to give.
  const uint64_t periods = limits == "window" ? 45 : 15;
  RunFor(concurrency ? 2 * kSecond : static_cast<Span>(periods) * kSecond);
  EXPECT_GE(starts_["large"], 2);
  EXPECT_GE(starts_["small"], 1);
  if (concurrency) return;
  EXPECT_LE(tokens_used_, (periods + 2) * 1'000);
  // A large task needs an empty window, so the rest of the period before it stays unused.
  EXPECT_GE(tokens_used_, periods * (limits == "window" ? 500 : 800));
}

INSTANTIATE_TEST_SUITE_P(NamedCosts, CostStarvationTest,
                         ::testing::Combine(::testing::Values("rate", "window", "concurrency", "requests",
                                                              "paced tenants", "tenants", "tasks"),
                                            ::testing::Values("queue: 'a' group: 'g' priority: 0",
                                                              "queue: 'a' group: 'g' priority: 9",
                                                              "queue: 'a' group: 'h'", "queue: 'b' group: 'g'"),
                                            ::testing::Values(1U, 16U)));

}  // namespace
}  // namespace penstock::broker::mixed

// Rates without a burst, under a simulated clock.

#include "broker/model/rate_window.h"

#include <cstdint>
#include <deque>
#include <memory>
#include <random>
#include <string>

#include "broker/model/throttle.h"
#include "fmt/format.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

TEST(RateWindowTest, NeverExceedsTheLimitAndSustainsTheRateWithFewEntries) {
  constexpr RateWindow kWindow{kSecond, 5'000};
  constexpr int kPeriods = 20;
  std::seed_seq seed{89};
  std::mt19937 random(seed);
  WindowEntries entries;
  std::deque<Time> recent;
  int started = 0;
  for (Time now = kSecond; now < (1 + kPeriods) * kSecond; now += static_cast<Span>(random() % 350)) {
    if (kWindow.AvailableAt(entries, 1) > now) continue;
    kWindow.Take(now, 1, &entries);
    ++started;
    recent.push_back(now);
    while (recent.front() <= now - kSecond) recent.pop_front();
    ASSERT_LE(recent.size(), kWindow.limit);
    ASSERT_LE(std::ssize(entries), RateWindow::kSlices + 1);
  }
  EXPECT_GE(started, kPeriods * 4'950);
}

class WindowThrottleTest : public SessionFixture {
 protected:
  void Limit(ThrottleRate rate, const std::string& unit = "") {
    const auto change = std::make_shared<ThrottleChange>();
    change->unit = unit;
    change->rate = rate;
    Do(ThrottleCommand{{}, ThrottleVerb::kCreate, "limit", change});
  }
  TaskId EnqueueTokens(uint64_t amount) {
    return Enqueue(fmt::format("named_costs {{ key: 'tokens' value: {} }}", amount));
  }
  void Report(TaskId task, uint64_t amount) { Do(costs::ReportCommand{{}, task, tokens_[task], {{"tokens", amount}}}); }
  void AdvanceTo(Time time) { Advance(time - driver_.now().wall); }
  int64_t Available() {
    const Reply reply = Do(ThrottleCommand{{}, ThrottleVerb::kGet, "limit", nullptr});
    return std::get<ThrottleReply>(reply.value).throttle.meters.at(0).available;
  }
};

TEST_F(WindowThrottleTest, ABacklogWaitsForTheWholePeriodAcrossARestart) {
  Limit({2, kHour});
  const Time start = driver_.now().wall;
  const TaskId first = Enqueue();
  Advance(10 * kMinute);
  const Tasks tasks = {Enqueue(), Enqueue(), Enqueue()};
  Restart({first, tasks[0]});
  AdvanceTo(start + kHour - 1);
  EXPECT_EQ(Delivered(), (Tasks{first, tasks[0]}));
  Advance(1);
  EXPECT_EQ(Delivered(), Tasks{tasks[1]});
  Advance(11 * kMinute);
  EXPECT_EQ(Delivered(), Tasks{tasks[2]});
}

TEST_F(WindowThrottleTest, EarlierStartsCountAgainstANewRate) {
  Limit({2, kMinute});
  const Time start = driver_.now().wall;
  const Tasks tasks = {Enqueue(), Enqueue(), Enqueue(), Enqueue()};
  const auto change = std::make_shared<ThrottleChange>();
  change->rate = {3, kHour};
  Do(ThrottleCommand{{}, ThrottleVerb::kUpdate, "limit", change});
  AdvanceTo(start + kHour - 1);
  EXPECT_EQ(Delivered(), (Tasks{tasks[0], tasks[1], tasks[2]}));
  Advance(kSecond);
  EXPECT_EQ(Delivered(), Tasks{tasks[3]});
}

TEST_F(WindowThrottleTest, ABurstEqualToTheRateIsATokenBucket) {
  Limit({2, kHour, 2});
  const Tasks tasks = {Enqueue(), Enqueue(), Enqueue()};
  Advance(30 * kMinute);
  EXPECT_EQ(Delivered(), tasks);
}

TEST_F(WindowThrottleTest, ADebtOutlastsThePeriod) {
  Limit({10, kMinute}, "tokens");
  const Time start = driver_.now().wall;
  const TaskId large = EnqueueTokens(10);
  Report(large, 50);
  const TaskId next = EnqueueTokens(10);
  AdvanceTo(start + 5 * kMinute - 1);
  EXPECT_EQ(Delivered(), Tasks{large});
  Advance(1);
  EXPECT_EQ(Delivered(), Tasks{next});
}

TEST_F(WindowThrottleTest, APlainCostAboveTheLimitFailsTheEnqueue) {
  const auto expect_rejected = [&](const std::string& options, const std::string& text) {
    const std::string status = Apply(MakeEnqueue(options)).replies.at(0).status.ToString();
    for (const std::string& part : {std::string("INVALID_ARGUMENT"), std::string(".cost: "), text}) {
      EXPECT_NE(status.find(part), std::string::npos) << status;
    }
  };
  Limit({10, kMinute});
  expect_rejected("cost: 11", "its cost of 11 can never fit throttle limit, whose rate is 10");
  expect_rejected("workflow { name: 'w' steps { name: 'a' task { type: 't' cost: 11 } } }", "step a: its cost of 11");
  const TaskId fits = Enqueue("cost: 10");
  EXPECT_EQ(Delivered(), Tasks{fits});

  const auto change = std::make_shared<ThrottleChange>();
  change->rate = {10, kMinute, 5};
  change->max_running = 2;
  Do(ThrottleCommand{{}, ThrottleVerb::kUpdate, "limit", change});
  Enqueue("cost: 11");
}

TEST_F(WindowThrottleTest, AStoredPlainCostAboveTheLimitIsDeadAndDelaysNothing) {
  const TaskId retried = Enqueue("cost: 500");
  Send(Outcome(retried, OutcomeKind::kFailed));
  const TaskId holder = Enqueue("key: 'k'");
  const TaskId fresh = Enqueue("key: 'k' cost: 500");
  const TaskId next = Enqueue("key: 'k' cost: 10");
  Limit({10, kMinute});
  Complete(holder);
  EXPECT_EQ(Delivered(), (Tasks{retried, holder, next}));
  Wait(70 * kSecond);
  EXPECT_EQ(Delivered(), Tasks{});
  for (const TaskId task : {retried, fresh}) {
    const CensusTask dead = Get(task);
    ASSERT_FALSE(dead.attempts.empty());
    EXPECT_EQ(dead.attempts.back().error_type(), "cost exceeds limit");
  }
}

TEST_F(WindowThrottleTest, ARefundLeavesTheEntryOfItsOwnStartAcrossARestart) {
  Limit({1'000, kHour}, "tokens");
  const TaskId first = EnqueueTokens(600);
  Advance(20 * kMinute);
  const TaskId second = EnqueueTokens(300);
  Report(first, 100);
  Restart({first, second});
  Advance(20 * kMinute);
  Complete(first);
  EXPECT_EQ(Available(), 600);
  Advance(21 * kMinute);
  EXPECT_EQ(Available(), 700);
}

TEST_F(WindowThrottleTest, ARunThatOutlastsThePeriodRefundsNoLaterStart) {
  Limit({1'000, kMinute}, "tokens");
  const TaskId slow = EnqueueTokens(600);
  Advance(kMinute);
  EnqueueTokens(900);
  Advance(50 * kSecond);
  Report(slow, 0);
  Complete(slow);
  EXPECT_EQ(Available(), 100);
}

TEST_F(WindowThrottleTest, AnExcessCountsForAPeriodFromItsReport) {
  Limit({1'000, kMinute}, "tokens");
  const TaskId task = EnqueueTokens(100);
  Advance(30 * kSecond);
  Report(task, 800);
  EXPECT_EQ(Available(), 200);
  Advance(59 * kSecond);
  EXPECT_EQ(Available(), 300);
}

}  // namespace
}  // namespace penstock::broker::mixed

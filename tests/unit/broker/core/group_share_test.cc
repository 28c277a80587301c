// Groups share the worker time of a queue by their weights, however many tasks each has and however long they run.

#include <map>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "tests/support/core_driver.h"

namespace penstock::broker {
namespace {

struct Tenant {
  std::string name;
  double weight;
  Span run_duration;  // of each of its tasks
  int backlog;
  int every = 0;  // each so manyth task runs for `seldom` instead
  Span seldom = 0;
};
// Worker time, for each second and tenant.
using Seconds = std::map<Span, std::map<std::string, Span>>;

// One worker with some slots works for so long on what was enqueued before it came. Returns the worker time of each
// tenant as a part of the whole.
std::map<std::string, double> Share(const std::vector<Tenant>& tenants, uint32_t slots, Span duration,
                                    Seconds* seconds = nullptr) {
  CoreOptions options;
  options.max_tasks_per_worker = 10'000;
  CoreDriver driver(options);
  QueueCommand create;
  create.ticket = driver.NewTicket();
  create.queue = "q";
  create.settings.group_weights.emplace();
  for (const Tenant& tenant : tenants) (*create.settings.group_weights)[tenant.name] = tenant.weight;
  driver.Step(Command(create));
  std::map<TaskId, const Tenant*> owner;
  for (const Tenant& tenant : tenants) {
    EnqueueCommand command;
    command.ticket = driver.NewTicket();
    NewTask task;
    task.queue = "q";
    task.type = tenant.name;  // of a type of its own, with a run time of its own
    task.group = tenant.name;
    task.spec = "spec";
    command.tasks.assign(static_cast<size_t>(tenant.backlog), task);
    Effects effects = driver.Step(Command(std::move(command)));
    for (const auto& result : std::get<EnqueueReply>(effects.replies.at(0).value).results) {
      owner[result.task] = &tenant;
    }
  }
  OpenSessionCommand open;
  open.stream = driver.NewTicket();
  open.session_id = "secret";
  open.worker_name = "w";
  open.queues = {"q"};
  for (const Tenant& tenant : tenants) open.types.push_back({tenant.name, 0});
  open.concurrency = slots;
  const Ticket stream = open.stream;
  driver.Step(Command(open));

  std::map<std::string, Span> used;
  std::map<const Tenant*, int> delivered;
  std::multimap<Span, TaskOutcome> ends;  // by when they end
  Span now = 0, total = 0;
  auto take = [&](const Effects& effects) {
    for (const SessionMessage& message : effects.session_messages) {
      for (const Delivery& delivery : message.deliveries) {
        TaskOutcome outcome;
        outcome.task = delivery.task;
        outcome.token = delivery.token;
        const Tenant& tenant = *owner.at(delivery.task);
        const bool is_seldom = tenant.every != 0 && ++delivered[&tenant] % tenant.every == 0;
        outcome.run_duration = is_seldom ? tenant.seldom : tenant.run_duration;
        ends.emplace(now + outcome.run_duration, outcome);
      }
    }
  };
  SessionInput credit;
  credit.stream = stream;
  credit.credit = slots;
  take(driver.Step(Command(std::move(credit))));
  while (!ends.empty() && now < duration) {
    const auto [end, outcome] = *ends.begin();
    ends.erase(ends.begin());
    take(driver.Advance(end - now));
    now = end;
    const Tenant* tenant = owner.at(outcome.task);
    used[tenant->name] += outcome.run_duration;
    if (seconds != nullptr) (*seconds)[now / kSecond][tenant->name] += outcome.run_duration;
    total += outcome.run_duration;
    SessionInput input;
    input.stream = stream;
    input.credit = 1;
    input.outcomes.push_back(outcome);
    take(driver.Step(Command(std::move(input))));
  }
  std::map<std::string, double> shares;
  for (const auto& [name, time] : used) shares[name] = static_cast<double>(time) / static_cast<double>(total);
  return shares;
}

TEST(GroupShareTest, AFloodGetsNoMoreThanItsShare) {
  const auto shares = Share({{"flood", 1, kSecond, 5'000}, {"small", 1, kSecond, 500}}, 4, 200 * kSecond);
  EXPECT_NEAR(shares.at("flood"), 0.5, 0.02);
  EXPECT_NEAR(shares.at("small"), 0.5, 0.02);
}

TEST(GroupShareTest, TimeIsSharedNotTheNumberOfTasks) {
  const auto shares = Share({{"slow", 1, 10 * kSecond, 1'000}, {"fast", 1, 100 * kMilli, 9'000}}, 4, 400 * kSecond);
  EXPECT_NEAR(shares.at("slow"), 0.5, 0.05);
  EXPECT_NEAR(shares.at("fast"), 0.5, 0.05);
}

// Up to 100 microseconds: what is measured of them is mostly chance.
TEST(GroupShareTest, ShortTasksAreCounted) {
  const std::vector<Tenant> tenants = {{"a", 1, 1, 3'000}, {"b", 1, 4, 3'000}, {"c", 1, 90, 3'000}};
  const auto shares = Share(tenants, 4, 20 * kMilli);
  for (const Tenant& tenant : tenants) {
    const auto run = static_cast<double>(tenant.run_duration);
    EXPECT_NEAR(shares.at(tenant.name) / run, shares.at("a"), 0.02 * shares.at("a")) << tenant.name;
  }
}

// A handler's thread that had to wait for a processor must not put its group behind the others.
TEST(GroupShareTest, ShortTasksAreCountedThoughSomeSeemLong) {
  const auto shares = Share({{"a", 1, 10, 6'000, 200, 15 * kMilli}, {"b", 1, 10, 6'000}}, 1, 200 * kMilli);
  EXPECT_NEAR(shares.at("a") / shares.at("b"), (199 * 10 + 15 * kMilli) / (200 * 10.0), 0.5);
}

TEST(GroupShareTest, AShortTaskThatSeemsLongIsCoveredAmongAGroupsFirstOnesToo) {
  const auto shares = Share({{"a", 1, 10, 39, 20, 5 * kMilli}, {"b", 1, 10, 1'000}}, 1, 5'650);
  EXPECT_NEAR(shares.at("b") * 5'650, 330, 20) << "33 tasks each";
}

TEST(GroupShareTest, LongTasksAmongShortOnesAreCharged) {
  const auto shares = Share({{"a", 1, 10, 3'000, 20, 50 * kMilli}, {"b", 1, 2 * kMilli, 3'000}}, 1, 5 * kSecond);
  EXPECT_NEAR(shares.at("a"), 0.5, 0.02);
}

TEST(GroupShareTest, SharesOfAnyTenSecondsAreWithinATenth) {
  const std::vector<Tenant> tenants = {
      {"a", 1, 8 * kMilli, 4'000}, {"b", 1, 30 * kMilli, 1'200}, {"c", 1, 100 * kMilli, 400}};
  Seconds seconds;
  Share(tenants, 4, 20 * kSecond, &seconds);
  for (Span begin = 0; begin <= 10; ++begin) {
    Span least = kNever, most = 0;
    for (const Tenant& tenant : tenants) {
      Span used = 0;
      for (Span second = begin; second < begin + 10; ++second) used += seconds[second][tenant.name];
      least = std::min(least, used);
      most = std::max(most, used);
    }
    EXPECT_LT(most - least, least / 10) << "from second " << begin;
  }
}

// Otherwise groups drift apart in a long backlog, and each reads its blocks alone.
TEST(GroupShareTest, ATurnOfShortTasksThatIsCutShortGoesOn) {
  constexpr int kGroups = 5;
  CoreDriver driver;
  EnqueueCommand enqueue;
  enqueue.ticket = driver.NewTicket();
  const std::vector<std::string> names = {"a", "b", "c", "d", "e"};
  for (size_t i = 0; i < 1'000; ++i) {
    NewTask& task = enqueue.tasks.emplace_back();
    task.queue = "q";
    task.type = "t";
    task.group = names[i % kGroups];
    task.spec = "spec";
  }
  driver.Step(Command(std::move(enqueue)));
  OpenSessionCommand open;
  open.stream = driver.NewTicket();
  open.session_id = "secret";
  open.worker_name = "w";
  open.queues = {"q"};
  open.types = {{"t", 0}};
  open.concurrency = 64;
  driver.Step(Command(open));

  std::vector<uint32_t> groups;  // of the tasks in the order of their deliveries
  std::vector<TaskOutcome> outcomes;
  while (groups.size() < 300) {
    SessionInput input;
    input.stream = open.stream;
    input.credit = 3;
    input.outcomes = std::exchange(outcomes, {});
    const Effects effects = driver.Step(Command(std::move(input)));
    for (const Delivery& delivery : effects.session_messages.at(0).deliveries) {
      groups.push_back(delivery.task.slot() % kGroups);
      TaskOutcome& outcome = outcomes.emplace_back();
      outcome.task = delivery.task;
      outcome.token = delivery.token;
      outcome.run_duration = 5;
    }
  }
  for (size_t i = 0; i < groups.size(); ++i) ASSERT_EQ(groups[i], i / 8 % kGroups) << i;
}

TEST(GroupShareTest, WeightsAreProportions) {
  const auto shares =
      Share({{"a", 5, kSecond, 3'000}, {"b", 3, 2 * kSecond, 3'000}, {"c", 2, kSecond, 3'000}}, 8, 300 * kSecond);
  EXPECT_NEAR(shares.at("a"), 0.5, 0.03);
  EXPECT_NEAR(shares.at("b"), 0.3, 0.03);
  EXPECT_NEAR(shares.at("c"), 0.2, 0.03);
}

TEST(GroupShareTest, WhoHasNothingLeavesItsShareToTheOthers) {
  const auto shares = Share({{"a", 1, kSecond, 3'000}, {"b", 9, kSecond, 10}}, 4, 200 * kSecond);
  EXPECT_NEAR(shares.at("b"), 10.0 / 800, 0.005);
  EXPECT_NEAR(shares.at("a"), 1 - 10.0 / 800, 0.005);
}

}  // namespace
}  // namespace penstock::broker

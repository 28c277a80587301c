// How a worker's time is shared among its queues and priorities.

#include <algorithm>
#include <memory>
#include <vector>

#include "broker/model/throttle.h"
#include "gtest/gtest.h"
#include "tests/simulation/sharing/world.h"

namespace penstock::broker::sharing {
namespace {

// How many tasks start from now on before `task` does.
size_t CountStartsBefore(World& world, TaskId task) {
  const size_t begin = world.runs().size();
  size_t next = begin;
  world.RunUntil([&] {
    while (next < world.runs().size() && world.runs()[next].task != task) ++next;
    return next < world.runs().size();
  });
  return next - begin;
}

TEST(SharingTest, ATaskBesideAnotherQueuesBacklogGetsTheNextSlot) {
  for (const Span run : {kMilli, 10 * kSecond}) {
    for (const bool pull : {false, true}) {
      World world({{.queue = "a", .run = run}, {.queue = "b", .type = "u"}});
      for (int i = 0; i < 10; ++i) world.Enqueue(0, 10'000);
      world.AddWorker({.slots = 8, .pull = pull});
      for (int mail = 0; mail < 20; ++mail) {
        const TaskId task = world.Enqueue(1, 1).at(0);
        EXPECT_EQ(world.Explain(task).before, 0U) << mail;
        EXPECT_EQ(CountStartsBefore(world, task), 0U) << mail;
        world.RunFor(3 * run);
      }
    }
  }
}

TEST(SharingTest, AQueueKeepsItsOrder) {
  World world({{.type = "t"}, {.run = kSecond, .type = "u"}, {.queue = "b"}});
  std::vector<TaskId> enqueued;
  for (size_t i = 0; i < 40; ++i) enqueued.push_back(world.Enqueue(i % 2, 1).at(0));
  world.Enqueue(2, 1'000);
  world.AddWorker({});
  world.RunUntil([&] { return world.started(0) + world.started(1) == enqueued.size(); });
  for (size_t flow = 0; flow < 2; ++flow) {
    size_t next = flow;
    for (const World::Run& run : world.runs()) {
      if (run.flow != flow) continue;
      EXPECT_EQ(run.task, enqueued.at(next));
      next += 2;
    }
  }
}

TEST(SharingTest, AnIdleQueueSavesNoTime) {
  World world({{.queue = "a", .run = 10 * kMilli}, {.queue = "b", .run = 10 * kMilli}});
  world.Enqueue(0, 10'000);
  world.Enqueue(1, 1);
  world.AddWorker({});
  world.RunFor(10 * kSecond);
  const Span begin = world.now();
  world.KeepBacklogs();
  world.RunFor(2 * kSecond);
  EXPECT_NEAR(world.Shares(begin)[0], 0.5, 0.02);
}

TEST(SharingTest, LongTasksOfUnknownLengthLeaveSlotsToAnotherQueue) {
  World world({{.queue = "a", .run = 10 * kMinute}, {.queue = "b", .run = 10 * kMilli}});
  world.KeepBacklogs();
  world.AddWorker({.slots = 8});
  world.RunFor(10 * kSecond);
  EXPECT_NEAR(world.Shares()[1], 0.5, 0.13);
}

TEST(SharingTest, UrgentTasksPassLongReports) {
  for (const uint32_t prefetch : {0U, 8U, 500U}) {
    World world({{.priority = 0, .run = 10 * kMinute}, {.priority = 9}});
    world.Enqueue(0, 100);
    world.Enqueue(1, 10'000);
    world.AddWorker({.slots = 8, .prefetch = prefetch});
    world.RunUntil([&] { return world.started(1) == 9'000; });
    EXPECT_EQ(world.started(0), 1U) << prefetch;
  }
}

TEST(SharingTest, LongTasksOfSeveralLowerPrioritiesAreTriedOneAtATime) {
  for (const bool pull : {false, true}) {
    World world({{.priority = 0, .run = 10 * kMinute},
                 {.priority = 1, .run = 10 * kMinute},
                 {.queue = "b", .priority = 2, .run = 10 * kMinute},
                 {.priority = 9, .run = 100 * kMilli}});
    world.KeepBacklogs();
    world.AddWorker({.slots = 2, .pull = pull});
    world.RunFor(kMinute);
    EXPECT_EQ(world.started(0) + world.started(1) + world.started(2), 1U) << pull;
  }
}

TEST(SharingTest, LowPriorityTasksThatTurnOutLongTakeOneSlot) {
  World world({{.priority = 0}, {.priority = 9}});
  world.KeepBacklogs();
  world.AddWorker({.slots = 8});
  world.RunFor(kSecond);
  world.SetRunTime(0, 10 * kMinute);
  const size_t before = world.started(0);
  world.RunFor(kSecond);
  EXPECT_EQ(world.started(0) - before, 1U);
}

TEST(SharingTest, OfEqualTasksEverySixteenthHasALowerPriority) {
  World world({{.priority = 0, .run = kSecond}, {.priority = 9, .run = kSecond}});
  world.KeepBacklogs();
  world.AddWorker({.slots = 1});
  world.RunUntil([&] { return world.runs().size() == 160; });
  for (size_t i = 0; i < 160; ++i) EXPECT_EQ(world.runs()[i].flow, i % 16 == 15 ? 0U : 1U) << i;
}

// With so many subscriptions, lanes are detached from the idle ones.
TEST(SharingTest, WorkersWithDifferentLabelsShareTheirTimeToo) {
  const Span run = 100 * kMilli;
  World world({{.queue = "a", .run = kSecond}, {.queue = "b", .run = run}, {.priority = 0, .run = run}});
  world.KeepBacklogs();
  for (int i = 0; i < 20; ++i) world.AddWorker({.slots = 1});
  world.RunFor(2 * kMinute);
  const std::vector<double> shares = world.Shares();
  EXPECT_NEAR(shares[0], shares[1], 0.02);
  EXPECT_NEAR(shares[2], 1.0 / 16, 0.005);
}

// Such a task is never prefetched.
TEST(SharingTest, AThrottledTaskIsNotStarvedByPrefetching) {
  for (const Flow& throttled : {Flow{.queue = "b", .type = "u"}, Flow{.priority = 9, .type = "u"}}) {
    World world({{}, throttled});
    auto change = std::make_shared<ThrottleChange>();
    change->types = {{"u"}};
    change->max_running = 1;
    world.Apply(Command(ThrottleCommand{world.NewTicket(), ThrottleVerb::kCreate, "cap", change}));
    world.Enqueue(0, 1'000);
    world.AddWorker({.slots = 4, .prefetch = 4});
    world.RunFor(10 * kMilli);
    EXPECT_LE(CountStartsBefore(world, world.Enqueue(1, 1).at(0)), 4U);
  }
}

TEST(SharingTest, ExplainCountsTheTasksOfOtherQueuesAndPriorities) {
  const std::vector<Flow> kOthers = {{.queue = "b", .run = 10 * kMilli, .type = "u"},
                                     {.queue = "b", .run = kSecond, .type = "u"},
                                     {.queue = "b", .priority = 9, .run = 100 * kMilli, .type = "u"},
                                     {.queue = "b", .priority = 0, .run = 10 * kMilli, .type = "u"}};
  for (const Flow& other : kOthers) {
    World world({{.run = 100 * kMilli}, other});
    world.Enqueue(1, 10'000);
    const TaskId task = world.Enqueue(0, 300).back();
    world.AddWorker({});
    world.RunUntil([&] { return world.started(0) >= 100 && world.started(1) >= 10; });
    const ExplainReply told = world.Explain(task);
    const size_t ahead = CountStartsBefore(world, task);
    EXPECT_NEAR(static_cast<double>(told.before), static_cast<double>(ahead), 0.05 * static_cast<double>(ahead));
    EXPECT_LE(told.before_low, ahead);
    EXPECT_GE(told.before_high, ahead);
  }
}

}  // namespace
}  // namespace penstock::broker::sharing

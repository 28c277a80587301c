// Random backlogs in priorities, queues and groups, with run times from 1 ms to 1 s, against a model of their shares.

#include <algorithm>
#include <random>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/simulation/sharing/world.h"
#include "tests/support/seeds.h"

namespace penstock::broker::sharing {
namespace {

// The highest priority has 15/16 of the time, and the lower ones divide the rest. Queues divide their priority's share
// equally, and groups their queue's.
double ModelShare(const std::vector<Flow>& flows, const Flow& flow) {
  std::set<int> priorities;
  std::set<std::string> queues;
  double groups = 0;
  for (const Flow& other : flows) {
    priorities.insert(other.priority);
    if (other.priority != flow.priority) continue;
    queues.insert(other.queue);
    if (other.queue == flow.queue) ++groups;
  }
  const auto lower = static_cast<double>(priorities.size() - 1);
  const double of_priority = lower == 0 ? 1 : flow.priority == *priorities.rbegin() ? 15.0 / 16 : 1 / (16 * lower);
  return of_priority / static_cast<double>(queues.size()) / groups;
}

std::vector<Flow> DrawFlows(std::mt19937& random) {
  constexpr Span kRuns[] = {kMilli, kSecond, 100 * kMilli, 10 * kMilli, kSecond};
  const uint32_t priorities = 1 + random() % 3;
  const size_t count = 2 + random() % 4;
  std::set<std::tuple<std::string, uint8_t, int>> places;
  std::vector<Flow> flows;
  while (flows.size() < count) {
    const std::string queue(1, static_cast<char>('a' + random() % 3));
    const auto priority = static_cast<uint8_t>(9 - 4 * (random() % priorities));
    const int group = static_cast<int>(random() % 2);
    if (!places.emplace(queue, priority, group).second) continue;
    flows.push_back({queue, priority, fmt::format("{}-{}", priority, group), kRuns[flows.size()]});
  }
  return flows;
}

TEST(SharingSimulationTest, SharesMatchTheModel) {
  const WorkerShape kWorkers[] = {{}, {.prefetch = 4}, {.pull = true}, {.prefetch = 4, .pull = true}};
  for (uint32_t seed = 0; seed < Seeds(4); ++seed) {
    std::mt19937 random(seed);
    const std::vector<Flow> flows = DrawFlows(random);
    World world(flows);
    world.KeepBacklogs();
    const WorkerShape& worker = kWorkers[seed % std::size(kWorkers)];
    world.AddWorker(worker);
    world.RunUntil([&] { return world.now() >= 5 * kMinute || world.runs().size() >= 150'000; });
    const std::vector<double> shares = world.Shares();
    const double longest_task = static_cast<double>(kSecond) / static_cast<double>(world.now() * worker.slots);
    for (size_t i = 0; i < flows.size(); ++i) {
      const double model = ModelShare(flows, flows[i]);
      // A share can be off by the tasks that the worker holds.
      const double tolerance = 0.02 * model + (1 + model * 2 * (worker.slots + worker.prefetch)) * 2 * longest_task;
      EXPECT_NEAR(shares[i], model, tolerance) << "seed " << seed << ": queue " << flows[i].queue << ", group "
                                               << flows[i].group << ", run " << flows[i].run;
    }
  }
}

}  // namespace
}  // namespace penstock::broker::sharing

#include <cstdlib>

#include "common/logging.h"
#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/cluster/simulation/record_kinds.h"
#include "tests/cluster/simulation/scenario.h"
#include "tests/support/seeds.h"

namespace penstock::broker::cluster_sim {

namespace {

constexpr uint32_t kDefaultSeeds = 200;

class ClusterSimulationTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { ASSERT_TRUE(SetUpLogging({.level = "off", .format = "text", .file = ""}).ok()); }
};

TEST_F(ClusterSimulationTest, NothingIsLostWhileOneReplicaIsIntact) {
  const char* first = std::getenv("PENSTOCK_SEED");
  const uint64_t begin = first != nullptr ? std::strtoull(first, nullptr, 10) : 1;
  const uint32_t seeds = Seeds(kDefaultSeeds);
  std::map<std::string, uint64_t> events;
  for (uint64_t seed = begin; seed < begin + seeds; ++seed) {
    const ScenarioResult result = RunScenario(seed);
    for (const auto& [name, count] : result.events) events[name] += count;
    if (result.problems.empty()) continue;
    ADD_FAILURE() << "PENSTOCK_SEED=" << seed << " PENSTOCK_SEEDS=1\n" << result.problems;
    if (GTEST_FLAG_GET(fail_fast)) return;
  }
  for (const auto& [name, count] : events) fmt::print("{:>10} {}\n", count, name);
  if (seeds < kDefaultSeeds) return;
  for (const RecordKind& kind : kRecordKinds) {
    if (kind.writer == Writer::kMixed) continue;
    EXPECT_GT(events[fmt::format("failed reads: {}", kind.name)], 0u) << kind.name;
  }
  for (const char* event : {"unreadable records",
                            "flipped bits",
                            "unusable stores",
                            "repairs",
                            "corrupt copies rejected",
                            "copies to catch up",
                            "handovers by corrupt leaders",
                            "etcd restores",
                            "etcd wipes",
                            "stale terms",
                            "rebuilds",
                            "refused rebuilds",
                            "rebuilds with --accept-loss",
                            "superseded stores",
                            "begin --anew",
                            "copies 1",
                            "forget",
                            "lost disks",
                            "tasks checked",
                            "enqueues rejected for the leader's disk",
                            "enqueues rejected for followers' disks",
                            "handovers for disk space",
                            "full disks",
                            "copies that do not fit",
                            "discarded stores"}) {
    EXPECT_GT(events[event], 0u) << event;
  }
  for (const char* event :
       {"circuit: probe after a restart", "lookup: served after a restart", "lookup: fresh but invalidated"}) {
    EXPECT_GT(events[event], 0u) << event;
  }
}

TEST_F(ClusterSimulationTest, DetectsALeaderThatFillsItsFollowersDisks) {
  for (uint64_t seed = 4; seed <= 10 * kDefaultSeeds; seed += 4) {
    if (RunScenarioIgnoringFollowersDisks(seed).problems.contains("the backlog still fits")) return;
  }
  FAIL() << "no seed has detected it";
}

TEST_F(ClusterSimulationTest, TheSeedDeterminesTheRun) {
  const uint64_t hash = RunScenario(3).trace_hash;
  EXPECT_NE(RunScenario(4).trace_hash, hash);
  EXPECT_EQ(RunScenario(3).trace_hash, hash);
}

}  // namespace

}  // namespace penstock::broker::cluster_sim

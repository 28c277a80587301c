#include <cstdlib>
#include <functional>

#include "common/logging.h"
#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/cluster/simulation/record_kinds.h"
#include "tests/cluster/simulation/scenario.h"
#include "tests/simulation/mixed/workload.h"
#include "tests/support/seeds.h"

namespace penstock::broker::mixed {
namespace {

using cluster_sim::ScenarioResult;

ScenarioResult RunStandalone(uint64_t seed) {
  SimWorld world(DrawWorld(seed));
  Workload workload(world);
  world.Run();
  ScenarioResult result{"", workload.counts(), world.trace_hash()};
  for (const SimProblem& problem : world.problems()) result.problems += problem.rule + ": " + problem.what + "\n";
  return result;
}

ScenarioResult RunInCluster(uint64_t seed) {
  SimWorld world(DrawWorld(seed));
  Workload workload(world);
  ScenarioResult result = cluster_sim::RunScenario(world);
  result.events.insert(workload.counts().begin(), workload.counts().end());
  return result;
}

class MixedSimulationTest : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { ASSERT_TRUE(SetUpLogging({.level = "off", .format = "text", .file = ""}).ok()); }

  // With at least the default number of seeds, every feature and each of `required` must occur.
  static void RunSeeds(ScenarioResult (*run)(uint64_t), uint32_t default_seeds, std::vector<std::string> required) {
    const char* first = std::getenv("PENSTOCK_SEED");
    const uint64_t begin = first != nullptr ? std::strtoull(first, nullptr, 10) : 1;
    Counts counts;
    for (uint64_t seed = begin; seed < begin + Seeds(default_seeds); ++seed) {
      const ScenarioResult result = run(seed);
      for (const auto& [name, count] : result.events) counts[name] += count;
      if (result.problems.empty()) continue;
      ADD_FAILURE() << "PENSTOCK_SEED=" << seed << " PENSTOCK_SEEDS=1\n" << result.problems;
      if (GTEST_FLAG_GET(fail_fast)) return;
    }
    if (Seeds(default_seeds) < default_seeds) return;
    for (const auto& [name, count] : counts) fmt::print("{:>10} {}\n", count, name);
    required.insert(required.end(), {"workflow completed",
                                     "step replayed",
                                     "failure replayed",
                                     "select decided",
                                     "deferred task started",
                                     "large journal",
                                     "callback completed",
                                     "dead-lettered",
                                     "cache hit",
                                     "circuit open",
                                     "cursor advanced",
                                     "quota exceeded: team",
                                     "error: lease expired",
                                     "error: visibility timeout",
                                     "error: worker lost",
                                     "operator: cancel",
                                     "operator: retry",
                                     "operator: update",
                                     "operator: move",
                                     "operator: delete",
                                     "operator: erase by key",
                                     "related tasks erased",
                                     "erasure pending",
                                     "operator: signal",
                                     "operator: compact",
                                     "operator: purge",
                                     "operator: release a key"});
    required.insert(required.end(),
                    {"output fenced", "output restarted", "tag inherited across groups", "erasure refused"});
    required.insert(required.end(), {"cost reported", "error: cost exceeds limit", "signal carried by a duplicate"});
    required.insert(required.end(), {"step interrupted", "step waits for its cost", "workflow stopped"});
    required.emplace_back("step retrying");
    required.insert(required.end(), {"step started once", "pinned task delivered", "workflow moved"});
    required.insert(required.end(), {"task delivered to a retiring worker", "releases checked after a rebuild"});
    required.insert(required.end(), {"input file stored", "file passed to a child", "file published"});
    required.insert(required.end(), {"scheduled run died", "scheduled run completed"});
    for (const std::string& event : required) EXPECT_GT(counts[event], 0u) << "never happened: " << event;
  }
};

TEST_F(MixedSimulationTest, Standalone) {
  std::vector<std::string> required = {"task replaced",
                                       "successor parked",
                                       "dead task superseded",
                                       "retry parked",
                                       "route suspended",
                                       "queue reported as failing",
                                       "error: interrupted",
                                       "hung task taken back",
                                       "dead hook called",
                                       "operator: retry from a step",
                                       "operator: delete a queue",
                                       "stalled stream cancelled"};
  required.insert(required.end(), {"start taken back", "task released between steps", "quota exceeded: all"});
  required.insert(required.end(), {"release without a worker", "workflows moved in bulk"});
  for (int reason = 1; reason <= v1::DeadReason_MAX; ++reason) required.push_back(v1::DeadReason_Name(reason));
  RunSeeds(RunStandalone, 100, required);
}

TEST_F(MixedSimulationTest, InCluster) {
  std::vector<std::string> required = {"repairs", "lost disks", "rebuilds"};
  for (const cluster_sim::RecordKind& kind : cluster_sim::kRecordKinds) {
    if (kind.name == "output garbage") continue;  // lasts for one commit here, and only a recovery reads it
    if (kind.name == "file garbage" || kind.name == "file chunk") continue;  // the same; only the API reads chunks
    if (kind.name == "outline") continue;                                    // the core only writes and deletes it
    if (kind.writer == cluster_sim::Writer::kMixed) required.push_back(fmt::format("failed reads: {}", kind.name));
  }
  RunSeeds(RunInCluster, 50, required);
}

TEST_F(MixedSimulationTest, TheSeedDeterminesTheRun) {
  const uint64_t hash = RunStandalone(3).trace_hash;
  EXPECT_NE(RunStandalone(4).trace_hash, hash);
  EXPECT_EQ(RunStandalone(3).trace_hash, hash);
}

}  // namespace
}  // namespace penstock::broker::mixed

#include <set>
#include <string>
#include <vector>

#include "broker/cluster/health/fault_tolerance.h"
#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/cluster/cluster_world.h"

namespace penstock::broker::health {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// `zones` has one letter per broker. etcd runs on other hosts.
Topology TopologyOf(const std::string& zones, uint32_t copies) {
  Topology topology{{}, {{{"e0"}, true}, {{"e1"}, true}, {{"e2"}, true}}, copies, copies};
  for (const char zone : zones) {
    const std::string name = std::to_string(topology.brokers.size());
    topology.brokers.push_back({name, "h" + name, true, 0, std::string(1, zone)});
  }
  return topology;
}

bool Commits(ClusterWorld& world) {
  const uint64_t goal = world.acknowledged() + 5;
  return world.RunUntil([&] { return world.acknowledged() >= goal; }, 20 * kSecond);
}

// The world checks that commits resume only after all acknowledged ones.
bool SurvivesLossOf(char zone, const std::string& zones, uint32_t copies, int leader) {
  const int brokers = static_cast<int>(zones.size());
  ClusterWorld world(static_cast<uint64_t>(zone + leader), {}, brokers, copies);
  world.Run(kSecond);
  if (leader != 0) world.HandOver(leader);
  world.Run(kSecond);
  EXPECT_EQ(world.leader(), leader);
  EXPECT_EQ(world.record().copies, copies);
  // In the worst case, the last commits have reached as few brokers outside the zone as the protocol allows.
  const auto in_zone = [&](int broker) { return zones[static_cast<size_t>(broker)] == zone; };
  auto reached = static_cast<uint32_t>(brokers);
  for (int broker = 0; broker < brokers && reached > copies; ++broker) {
    if (broker == leader || in_zone(broker)) continue;
    world.SetCut(leader, broker, true);
    --reached;
  }
  EXPECT_TRUE(Commits(world));
  for (int broker = 0; broker < brokers; ++broker) {
    if (in_zone(broker)) world.LoseDisk(broker);
    world.SetCut(leader, broker, false);
  }
  const bool resumed = Commits(world);
  EXPECT_EQ(world.problem(), "");
  return resumed;
}

TEST(ZonesTest, TheStatusIsGreenExactlyIfTheSimulationSurvivesEveryZone) {
  int green_layouts = 0;
  for (const std::string zones : {"xxx", "xxy", "xyz", "xxxx", "xxxy", "xxyy", "xxyz", "wxyz", "xxxxx", "xxxxy",
                                  "xxxyy", "xxxyz", "xxyyz", "wwxyz", "vwxyz"}) {
    for (uint32_t copies = 1; copies <= zones.size(); ++copies) {
      SCOPED_TRACE(fmt::format("{} with {} copies", zones, copies));
      bool survives = true;
      for (const char zone : std::set(zones.begin(), zones.end())) {
        for (int leader = 0; survives && leader < static_cast<int>(zones.size()); ++leader) {
          survives = SurvivesLossOf(zone, zones, copies, leader);
        }
      }
      const Topology topology = TopologyOf(zones, copies);
      Findings findings{CheckRedundancy(topology.brokers, copies, /*on_loopback=*/false), {}};
      const v1::FaultTolerance tolerance = AssessFaultTolerance(topology, &findings);
      EXPECT_EQ(findings.problems.empty(), survives);
      EXPECT_EQ(tolerance.zone_loss() != v1::FaultTolerance::ZONE_LOSS_NOT_SURVIVED, survives);
      if (survives) ++green_layouts;
    }
  }
  EXPECT_EQ(green_layouts, 8);
}

TEST(ZonesTest, FiveBrokersNeedThreeCopies) {
  Findings findings;
  EXPECT_EQ(AssessFaultTolerance(TopologyOf("wwxyz", 3), &findings).brokers(), 2U);
  EXPECT_EQ(AssessFaultTolerance(TopologyOf("wwxyz", 2), &findings).brokers(), 1U);
  EXPECT_THAT(findings.problems, ElementsAre(HasSubstr("Set cluster.copies to 3")));
  EXPECT_THAT(findings.notices, ElementsAre(HasSubstr("Set it to 3")));
}

TEST(ZonesTest, EtcdMembersAreInTheZonesOfTheirHosts) {
  Topology topology = TopologyOf("xxyyz", 3);
  Findings findings;
  const auto assess = [&] { return AssessFaultTolerance(topology, &findings).zone_loss(); };
  EXPECT_EQ(assess(), v1::FaultTolerance::ZONE_LOSS_DEPENDS_ON_ETCD);
  topology.etcd = {{{"h0"}, true}, {{"h2"}, true}, {{"h4"}, true}};
  EXPECT_EQ(assess(), v1::FaultTolerance::ZONE_LOSS_SURVIVED);
  topology.etcd[2].healthy = false;
  EXPECT_EQ(assess(), v1::FaultTolerance::ZONE_LOSS_NOT_SURVIVED);
  topology.etcd[2] = {{"h1"}, true};
  EXPECT_EQ(assess(), v1::FaultTolerance::ZONE_LOSS_NOT_SURVIVED);
  EXPECT_THAT(findings.problems, ElementsAre(HasSubstr("zone x has 2 of etcd's 3 voting members")));
}

TEST(ZonesTest, ABrokerWithoutAZoneCausesOnlyANotice) {
  Topology topology = TopologyOf("xyz", 2);
  topology.brokers[1].zone.clear();
  Findings findings;
  EXPECT_EQ(AssessFaultTolerance(topology, &findings).zone_loss(), v1::FaultTolerance::ZONE_LOSS_UNSPECIFIED);
  EXPECT_THAT(findings.problems, IsEmpty());
  EXPECT_THAT(findings.notices, ElementsAre(HasSubstr("not set on 1")));
}

void DrainBrokerOne(ClusterWorld& world) {
  world.Run(kSecond);
  world.replica(0)->SetDrained("1", true);
  world.Run(kSecond);
}

TEST(DrainTest, ADrainedBrokerWinsNoFailover) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    ClusterWorld world(seed, {.between_commits = kHour});
    DrainBrokerOne(world);
    for (const int leader : {0, 2, 0}) {
      seed % 2 == 0 ? world.Kill(leader) : world.PowerOff(leader);
      world.Run(10 * kSecond);
      ASSERT_EQ(world.leader(), 2 - leader) << "seed " << seed << world.problem();
      world.Start(leader);
      world.Run(2 * kSecond);
    }
  }
}

TEST(DrainTest, ADrainedBrokerTakesOverIfItAloneHasTheLastCommit) {
  ClusterWorld world(1, {});
  DrainBrokerOne(world);
  world.Kill(2);
  ASSERT_TRUE(Commits(world));
  world.LoseDisk(0);
  world.Start(2);
  EXPECT_TRUE(Commits(world)) << world.problem();
  EXPECT_EQ(world.leader(), 1);
}

}  // namespace
}  // namespace penstock::broker::health

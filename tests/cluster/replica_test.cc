#include "broker/cluster/replica.h"

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <vector>

#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/cluster/cluster_world.h"
#include "tests/cluster/random_faults.h"
#include "tests/support/seeds.h"

namespace penstock::broker {
namespace {

using Trouble = Replica::Trouble;

TEST(RandomClusterTest, FaultsBreakNoPromise) {
  const char* first = std::getenv("PENSTOCK_SEED");
  const uint64_t begin = first != nullptr ? std::strtoull(first, nullptr, 10) : 1;
  const uint64_t worlds = Seeds(3'000);
  std::map<std::string, uint64_t> seen;
  for (uint64_t seed = begin; seed < begin + worlds; ++seed) {
    ASSERT_EQ(RunRandomFaults(seed, &seen), "") << "PENSTOCK_SEED=" << seed << " PENSTOCK_SEEDS=1";
  }
  for (const auto& [name, count] : seen) fmt::print("{:>10} {}\n", count, name);
  if (worlds < 1'000) return;
  for (const char* rare : {"an entry is cut", "an unknown outcome counts", "a leader is deposed", "a leader resigns",
                           "a claim fails", "lost disks", "confirmed lookups", "lookups in an outdated store"}) {
    EXPECT_GT(seen[rare], 0u) << rare;
  }
}

// A cluster that works, led by broker 0.
class ClusterTest : public ::testing::Test {
 protected:
  void SetUp() override { world_.Run(2 * kSecond); }
  void TearDown() override { EXPECT_EQ(world_.problem(), ""); }

  bool CommitsWithin(Span limit) {
    // One may have been under way.
    const uint64_t goal = world_.acknowledged() + 2;
    return world_.RunUntil([&] { return world_.acknowledged() >= goal; }, limit);
  }
  Trouble TroubleOf(int broker) { return world_.replica(broker)->trouble(world_.now()); }
  void Restart(int broker, uint32_t format) {
    world_.Kill(broker);
    world_.SetFormat(broker, format);
    world_.Start(broker);
    world_.Run(5 * kSecond);
  }

  ClusterWorld world_{1, {}};
};

TEST_F(ClusterTest, AQuietClusterKeepsItsLeaderWithAndWithoutCommits) {
  world_.Run(kMinute);
  world_.set_weather({.between_commits = kHour});
  world_.Run(kMinute);
  EXPECT_EQ(world_.terms(), 1u);
  EXPECT_EQ(world_.record().copies, 2u);
  for (int broker = 0; broker < 3; ++broker) {
    EXPECT_EQ(world_.applied(broker), world_.record().last.sequence);
    EXPECT_EQ(TroubleOf(broker), Trouble::kNone);
  }
}

TEST_F(ClusterTest, AFollowerThatStandsStillDelaysNobodyAndClaimsNothingWhenItWakes) {
  world_.TakeLongestGap();
  world_.Pause(1, 10 * kSecond);
  world_.Run(15 * kSecond);
  EXPECT_LT(world_.TakeLongestGap(), 500 * kMilli);
  EXPECT_EQ(world_.terms(), 1u);
  EXPECT_GE(world_.applied(1) + 20, world_.applied(0));
}

TEST_F(ClusterTest, ALeaderThatRenewsItsTermLeadsOnAtOnce) {
  world_.TakeLongestGap();
  world_.Renew();
  world_.Run(5 * kSecond);
  EXPECT_EQ(world_.terms(), 2u);
  EXPECT_EQ(world_.leader(), 0);
  EXPECT_LT(world_.TakeLongestGap(), 500 * kMilli);
}

TEST_F(ClusterTest, WithoutEtcdNothingCountsAndTheLeaderGoesOnAfterwards) {
  world_.Isolate(ClusterWorld::kEtcd, true);
  EXPECT_FALSE(CommitsWithin(10 * kSecond));
  for (int broker = 0; broker < 3; ++broker) EXPECT_EQ(TroubleOf(broker), Trouble::kNoEtcd);
  EXPECT_FALSE(world_.replica(0)->was_stalled(world_.now()));
  world_.Isolate(ClusterWorld::kEtcd, false);
  EXPECT_TRUE(CommitsWithin(kSecond));
  world_.Run(5 * kSecond);
  EXPECT_EQ(world_.terms(), 1u);
}

TEST_F(ClusterTest, ALeaderThatWakesBlamesEtcdOnlyAfterItHasWaitedForIt) {
  world_.Isolate(ClusterWorld::kEtcd, true);
  world_.Run(100 * kMilli);
  world_.Pause(0, 10 * kSecond);
  world_.Run(10 * kSecond + 500 * kMilli);
  EXPECT_EQ(TroubleOf(0), Trouble::kNoEtcd);
  EXPECT_TRUE(world_.replica(0)->was_stalled(world_.now()));
  world_.Run(2 * kSecond);
  EXPECT_FALSE(world_.replica(0)->was_stalled(world_.now()));
}

TEST_F(ClusterTest, WithoutASecondCopyTheLeaderWaitsUntilItIsToldToGoOnAlone) {
  world_.Kill(1);
  world_.Kill(2);
  EXPECT_FALSE(CommitsWithin(10 * kSecond));
  EXPECT_EQ(TroubleOf(0), Trouble::kNoCopy);
  world_.replica(0)->LowerCopies(1);
  EXPECT_TRUE(CommitsWithin(kSecond));
  EXPECT_EQ(world_.record().copies, 1u);
  world_.Start(1);
  EXPECT_TRUE(world_.RunUntil([&] { return world_.record().copies == 2; }, 2 * kSecond));
}

TEST_F(ClusterTest, AFollowerThatCatchesUpForLongDoesNotDeposeTheLeaderThatWaitedForIt) {
  world_.Kill(1);
  world_.Run(20 * kSecond);
  world_.Kill(2);
  world_.set_weather({.sync = 30 * kMilli});
  world_.Start(1);
  EXPECT_FALSE(CommitsWithin(2 * kSecond));
  EXPECT_TRUE(CommitsWithin(kMinute));
  EXPECT_EQ(world_.terms(), 1u);
}

TEST_F(ClusterTest, ABrokerWithoutTheLastCommitWaitsForOneThatHasIt) {
  world_.Kill(2);
  world_.Run(kSecond);
  world_.Kill(0);
  world_.Kill(1);
  world_.Start(2);
  EXPECT_FALSE(CommitsWithin(kMinute));
  EXPECT_EQ(TroubleOf(2), Trouble::kNoLastCommit);
  world_.Start(1);
  EXPECT_TRUE(CommitsWithin(5 * kSecond));
  EXPECT_EQ(world_.leader(), 1);
}

TEST_F(ClusterTest, ALeaderThatRestartsClaimsANewEpochAtOnce) {
  const uint64_t epoch = world_.record().epoch;
  world_.Kill(0);
  world_.Start(0);
  EXPECT_TRUE(CommitsWithin(500 * kMilli));
  EXPECT_EQ(world_.leader(), 0);
  EXPECT_GT(world_.record().epoch, epoch);
}

TEST_F(ClusterTest, BrokersThatReachOnlyEtcdUseUpFewEpochs) {
  for (int from = 0; from < 3; ++from) {
    for (int to = 0; to < 3; ++to) world_.SetCut(from, to, true);
  }
  EXPECT_FALSE(CommitsWithin(10 * kMinute));
  EXPECT_LT(world_.terms(), 30u);
  for (int broker = 0; broker < 3; ++broker) world_.Isolate(broker, false);
  EXPECT_TRUE(CommitsWithin(kSecond));
  // Afterwards they are as quick as ever.
  world_.Run(kSecond);
  world_.Kill(world_.leader());
  EXPECT_TRUE(CommitsWithin(2 * kSecond));
}

TEST_F(ClusterTest, BrokersStopIfEtcdHasLostTheRecordOrHasAnOldOne) {
  const ClusterRecord old = world_.record();
  world_.Run(kSecond);
  for (const bool is_lost : {true, false}) {
    world_.RestoreEtcd(is_lost ? std::nullopt : std::optional(old));
    EXPECT_FALSE(CommitsWithin(10 * kSecond));
    Restart(1, 1);
    for (int broker = 0; broker < 3; ++broker) {
      EXPECT_EQ(TroubleOf(broker), is_lost ? Trouble::kNoRecord : Trouble::kRecordBehind);
      EXPECT_EQ(world_.replica(broker)->led_epoch(), 0u);
    }
  }
  EXPECT_EQ(world_.record(), old);
}

TEST_F(ClusterTest, TheFormatRisesOnlyWhenNoOlderBrokerClaims) {
  Restart(1, 2);
  world_.Kill(0);
  ASSERT_TRUE(CommitsWithin(5 * kSecond));
  EXPECT_EQ(world_.leader(), 2);
  Restart(0, 2);
  EXPECT_EQ(world_.record().format, 1u);
  world_.HandOver(1);
  world_.Run(kSecond);
  EXPECT_EQ(world_.leader(), 1);
  EXPECT_EQ(world_.record().format, 2u);
  world_.Kill(0);
  world_.Kill(1);
  world_.Run(kMinute);
  EXPECT_EQ(world_.leader(), ClusterWorld::kNobody);
  EXPECT_EQ(TroubleOf(2), Trouble::kNewerFormat);
}

TEST_F(ClusterTest, LookupsWriteNothingAndDoNotSuppressHeartbeats) {
  world_.set_weather({.between_commits = 2, .lookup_one_in = 1});
  const int64_t revision = world_.revision();
  world_.Run(10 * kSecond);
  EXPECT_GT(world_.seen().at("confirmed lookups"), 1'000u);
  EXPECT_LE(world_.revision() - revision, 42);
  EXPECT_EQ(world_.terms(), 1u);
}

TEST(LookupTest, NoLookupIsConfirmedByAHaltedOlderOrMissingRecord) {
  for (const int fault : {0, 1, 2}) {
    ClusterWorld world(1, {.lookup_one_in = 1});
    world.Run(kSecond);
    const ClusterRecord old = world.record();
    world.Run(kSecond);
    ASSERT_TRUE(world.RunUntil([&] { return !world.replica(0)->waits(); }));
    const uint64_t confirmed = world.seen().at("confirmed lookups");
    const ClusterRecord halted = HaltedRecord(world.record(), Halt::kRolledBack, "1", {});
    world.RestoreEtcd(fault == 2 ? std::nullopt : std::optional(fault == 0 ? halted : old));
    world.Run(kSecond);
    EXPECT_EQ(world.seen().at("confirmed lookups"), confirmed) << fault;
  }
}

// Pauses a leader between two requests until a successor has committed. Returns the first violation.
std::string LookUpAfterPause(ClusterWorld::Weather weather) {
  weather.lookup_one_in = 2;
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    ClusterWorld world(seed, weather);
    world.Run(2 * kSecond);
    world.RunUntil([&] { return !world.replica(0)->waits(); });
    world.Pause(0, 4 * kSecond);
    world.Run(5 * kSecond);
    if (!world.problem().empty()) return world.problem();
  }
  return "";
}

TEST(LookupTest, EitherSafeguardAloneStopsADeposedLeader) {
  EXPECT_EQ(LookUpAfterPause({.stale_reads = true}), "");
  EXPECT_EQ(LookUpAfterPause({.unlimited_read_window = true}), "");
  const std::string without_both = LookUpAfterPause({.stale_reads = true, .unlimited_read_window = true});
  EXPECT_TRUE(without_both.ends_with("no invalidated result is served")) << without_both;
}

// In virtual time, and without the time that a core needs to recover.
TEST(TakeoverTest, TheGapBetweenAcknowledgementsIsShort) {
  struct Case {
    const char* name;
    std::function<void(ClusterWorld&)> fault;
    Span longest;
  };
  const std::vector<Case> cases = {
      {"handover", [](ClusterWorld& world) { world.HandOver(); }, 300 * kMilli},
      {"kill", [](ClusterWorld& world) { world.Kill(0); }, 1'500 * kMilli},
      {"power cut", [](ClusterWorld& world) { world.PowerOff(0); }, 3 * kSecond},
      {"pause", [](ClusterWorld& world) { world.Pause(0, kHour); }, 3 * kSecond},
      {"hanging disk", [](ClusterWorld& world) { world.HangDisk(0, kHour); }, 3 * kSecond},
      {"cut from etcd", [](ClusterWorld& world) { world.SetCut(0, ClusterWorld::kEtcd, true); }, 3 * kSecond},
      {"deaf to etcd", [](ClusterWorld& world) { world.SetCut(ClusterWorld::kEtcd, 0, true); }, 3 * kSecond},
      {"deaf to followers", [](ClusterWorld& world) { world.SetCut(1, 0, true), world.SetCut(2, 0, true); },
       3 * kSecond},
  };
  for (const Case& one : cases) {
    Span longest = 0;
    for (uint64_t seed = 1; seed <= std::min(Seeds(30), 1'000u); ++seed) {
      ClusterWorld world(seed, {.between_commits = 4 * kMilli});
      world.Run(kSecond + static_cast<Span>(seed) * 7 * kMilli % kSecond);
      world.TakeLongestGap();
      one.fault(world);
      world.Run(4 * kSecond);
      longest = std::max(longest, world.TakeLongestGap());
      ASSERT_EQ(world.problem(), "") << one.name << ", seed " << seed;
      ASSERT_EQ(world.terms(), 2u) << one.name << ", seed " << seed;
    }
    fmt::print("{:>6} ms {}\n", longest / kMilli, one.name);
    EXPECT_LT(longest, one.longest) << one.name;
  }
}

// No world gets there, since leaders send only to who has seen their claim. The replica does not rely on that.
TEST(ReplicaTest, AClaimThatIsAnsweredAfterALaterLeadersEntriesBeginsNoTerm) {
  MemoryLog log;
  Replica::Options options;
  options.self = BrokerId(1);
  Replica replica(options, log, 0, 0);
  replica.OnAnswer({replica.Step(0, 0).requests.at(0).number, 0, {}}, 0);
  ASSERT_TRUE(replica.Begin(5, 0));
  const RecordRequest claim = replica.Step(0, 0).requests.at(0);
  const Entry later = NextEntry({}, 6, 1);
  replica.OnEntries({options.self, 6, 1, {}, {later}}, 0);
  replica.OnAnswer({claim.number, 1, *claim.change}, 0);
  EXPECT_EQ(replica.led_epoch(), 0u);
  EXPECT_EQ(log.last(), later.id);
}

// A broker that has followed a record finds an older one in etcd, or none. Its operator rebuilds while a poll is under
// way.
class RebuildTest : public ::testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    ClusterRecord record;
    record.epoch = 3;
    record.leader = BrokerId(2);
    if (GetParam()) stale_ = {0, 4, record};
    record.beat = 9;
    replica_.OnAnswer({Request().number, 13, record}, now_);
    now_ += kSecond;
    AnswerStale(Request());
    now_ += kSecond;
    poll_ = Request();
    ASSERT_TRUE(replica_.BeginAnew(100, now_, record));
    claim_ = Request();
    ASSERT_TRUE(claim_.change);
  }
  RecordRequest Request() { return replica_.Step(now_, 0).requests.at(0); }
  void AnswerStale(const RecordRequest& poll) {
    replica_.OnAnswer({poll.number, stale_.revision, stale_.record}, now_);
  }
  void AnswerClaim() { replica_.OnAnswer({claim_.number, 5, *claim_.change}, now_); }

  static Replica::Options Options() {
    Replica::Options options;
    options.self = BrokerId(1);
    return options;
  }

  MemoryLog log_;
  Span now_ = 0;
  Replica replica_{Options(), log_, 0, 0};
  RecordAnswer stale_;
  RecordRequest poll_;
  RecordRequest claim_;
};

TEST_P(RebuildTest, ThePollIsAnsweredBeforeTheClaim) {
  AnswerStale(poll_);
  AnswerClaim();
  EXPECT_EQ(replica_.led_epoch(), 100u);
}

TEST_P(RebuildTest, ThePollIsAnsweredAfterTheClaim) {
  AnswerClaim();
  AnswerStale(poll_);
  EXPECT_EQ(replica_.led_epoch(), 100u);
}

INSTANTIATE_TEST_SUITE_P(Etcd, RebuildTest, ::testing::Bool(),
                         [](const auto& one) { return one.param ? "HasAnOldRecord" : "HasNoRecord"; });

class FollowersTest : public ::testing::Test {
 protected:
  using State = Followers::Follower::State;
  FollowersTest() {
    for (uint64_t i = 0; i < 10; ++i) log_.Append(NextEntry(log_.last(), 7, i, 100));
  }
  State Report(const CommitId& synced, const CommitId& counted, uint64_t missing = 0) {
    return followers_.OnProgress({BrokerId(1), BrokerId(2), 7, synced, counted, missing}, 0).state;
  }
  std::vector<uint64_t> Sent() {
    std::vector<Entries> messages;
    followers_.Send(0, 0, &messages);
    std::vector<uint64_t> sequences;
    for (const Entries& message : messages) {
      for (const Entry& entry : message.entries) sequences.push_back(entry.id.sequence);
    }
    return sequences;
  }

  MemoryLog log_{{100, 6, 1}};
  Followers followers_{{.message_bytes = 200, .window_bytes = 400}, log_, 7};
};

TEST_F(FollowersTest, NoMoreThanAWindowIsUnconfirmed) {
  Report(log_.base(), log_.base());
  EXPECT_EQ(Sent(), (std::vector<uint64_t>{101, 102, 103, 104}));
  EXPECT_TRUE(Sent().empty());
  Report(log_.At(102), log_.base());
  EXPECT_EQ(Sent(), (std::vector<uint64_t>{105, 106}));
}

TEST_F(FollowersTest, WhatIsMissingIsSentAgainOnceForARound) {
  Report(log_.At(106), log_.base());
  const std::vector<uint64_t> rest = Sent();
  Report(log_.At(106), log_.base(), 1);
  EXPECT_EQ(Sent(), rest);
  Report(log_.At(106), log_.base(), 1);
  EXPECT_TRUE(Sent().empty());
}

TEST_F(FollowersTest, AFollowerWithAnotherTailGetsWhatIsBehindItsLastCountedCommit) {
  EXPECT_EQ(Report({109, 6, 5}, log_.At(108)), State::kFollows);
  EXPECT_EQ(Sent(), (std::vector<uint64_t>{109, 110}));
  EXPECT_TRUE(followers_.HoldersOf(109).empty());
}

TEST_F(FollowersTest, AFollowerThatTheLogDoesNotFitGetsNothingAndHoldsNothing) {
  EXPECT_EQ(Report({99, 6, 1}, {99, 6, 1}), State::kNeedsCopy);
  EXPECT_EQ(Report({105, 7, 5}, {105, 7, 5}), State::kForeign);
  EXPECT_EQ(Report({500, 7, 5}, {500, 7, 5}), State::kForeign);
  EXPECT_TRUE(Sent().empty());
  EXPECT_TRUE(followers_.HoldersOf(0).empty());
  EXPECT_EQ(Report(log_.At(109), log_.At(109)), State::kFollows);
}

}  // namespace
}  // namespace penstock::broker

// The parts of a member that need no other broker and no etcd; run_book_test.py has the whole.

#include <chrono>
#include <filesystem>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "broker/cluster/addresses.h"
#include "broker/cluster/cluster_folder.h"
#include "broker/cluster/discard.h"
#include "broker/cluster/disk_space.h"
#include "broker/cluster/format_upgrade.h"
#include "broker/cluster/lineage.h"
#include "broker/cluster/peers.h"
#include "broker/cluster/term.h"
#include "broker/cluster/wire.h"
#include "broker/storage/applied.h"
#include "common/clock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/cluster/memory_log.h"
#include "tests/support/file_damage.h"
#include "tests/support/temp_folder.h"

namespace penstock::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

// A commit as the core makes it.
CoreBatch CommitAfter(const CommitId& before) {
  CoreBatch batch;
  batch.sequence = before.sequence + 1;
  batch.writes.Put(Family::kBlocks, "key", "value");
  batch.writes.Delete(Family::kIndex, "gone");
  const Applied applied{batch.sequence, 7, 0, ChainHash(before.hash, batch.sequence, batch.writes.operations())};
  batch.writes.Put(Family::kMeta, AppliedKey(0), EncodeApplied(AppliedKey(0), applied));
  return batch;
}

TEST(WireTest, ARecordComesBackAsItWas) {
  const ClusterRecord record{
      9, BrokerId(1), 2, 4, {5, 9, 6}, {BrokerId(1), BrokerId(3)}, 2, 8, 11, {{BrokerId(1), "a", "b", "c"}}, "mail.*"};
  EXPECT_EQ(DecodeRecord(EncodeRecord(record)), record);
  for (const char* other : {"", "somebody else's value"}) EXPECT_EQ(DecodeRecord(other), std::nullopt);
}

TEST(WireTest, NoEntryArrivesWithAFlippedBitInWhatItsHashCovers) {
  const CommitId before{4, 7, 99};
  const Entry entry = EntryOf(CommitAfter(before).writes.operations()).value();
  wire::FromLeader::Entries sent;
  ToWire({BrokerId(), 7, 1, before, {entry}}, &sent);
  wire::FromLeader::Entries whole = sent;
  EXPECT_EQ(*FromWire(&whole).value().entries.at(0).operations, *entry.operations);
  const size_t covered = entry.operations->find("gone") + 4;
  for (size_t bit = 0; bit < 8 * covered; ++bit) {
    wire::FromLeader::Entries damaged = sent;
    char& byte = (*damaged.mutable_entries(0)->mutable_operations())[bit / 8];
    byte = static_cast<char>(byte ^ (1 << bit % 8));
    EXPECT_TRUE(absl::IsDataLoss(FromWire(&damaged).status())) << bit;
  }
}

TEST(AddressesTest, MembersOfEtcdAreTakenAsItsToolsTakeThem) {
  const auto read = [](std::string_view text) {
    const absl::StatusOr<EtcdAddress> member = ParseEtcdAddress(text, true);
    return member.ok() ? JoinAddress(member->at.host, member->at.port) + (member->tls ? " tls" : "") : "wrong";
  };
  EXPECT_EQ(read("etcd-1"), "etcd-1:2379 tls");
  EXPECT_EQ(read("http://10.0.0.1:12379/"), "10.0.0.1:12379");
  EXPECT_EQ(read("https://[::1]"), "[::1]:2379 tls");
  for (const char* wrong : {"", "ftp://a", "a:b", "a/v3"}) EXPECT_EQ(read(wrong), "wrong") << wrong;
}

class TermTest : public ::testing::Test {
 protected:
  void Begin(absl::Duration patience) {
    term_ = std::make_shared<Term>(7, patience, integrity_, [this] {
      if (!std::exchange(woken_, true)) asked_.set_value();
    });
    log_ = Term::Take(term_);
  }
  // Gives the request that it makes.
  Term::Request Commit(CoreBatch batch) {
    outcome_ = std::async(std::launch::async, [this, own = std::move(batch)] { return log_->Commit(own, &written_); });
    const std::future<void> asked = asked_.get_future();
    const auto is_ready = [](const auto& future) {
      return future.wait_for(std::chrono::milliseconds(1)) == std::future_status::ready;
    };
    while (!is_ready(asked) && !is_ready(outcome_)) {
    }
    return term_->Next().value();
  }

  repair::Integrity integrity_;
  bool woken_ = false;
  std::promise<void> asked_;
  std::shared_ptr<Term> term_;
  std::unique_ptr<CommitLog> log_;
  CommitLog::Written written_;
  std::future<absl::Status> outcome_;
};

TEST_F(TermTest, OneEngineRunsInIt) {
  Begin(absl::Hours(1));
  EXPECT_EQ(Term::Take(term_), nullptr);
  EXPECT_EQ(Commit(CommitAfter({})).entry.value().id.sequence, 1u);
  term_->Done();
  EXPECT_TRUE(outcome_.get().ok());
  EXPECT_TRUE(written_.synced);
  term_->End("deposed");
  EXPECT_EQ(term_->use(), Term::Use::kInUse);
  log_.reset();
  EXPECT_EQ(term_->use(), Term::Use::kOver);
}

TEST_F(TermTest, WhatTakesFromAWorkerWaitsForEtcdAndFailsIfAnotherLeads) {
  Begin(absl::Hours(1));
  term_->TrustUntil(absl::InfiniteDuration());
  EXPECT_TRUE(log_->Commit({}, &written_).ok());
  CoreBatch ends;
  ends.effects.session_messages.emplace_back().end = absl::NotFoundError("the session has ended");
  EXPECT_FALSE(Commit(std::move(ends)).entry);
  term_->End("deposed");
  EXPECT_EQ(outcome_.get(), absl::AbortedError("deposed"));
  EXPECT_TRUE(absl::IsAborted(log_->Commit({}, &written_)));
}

TEST_F(TermTest, ADeposedLeaderServesNoCachedResult) {
  Begin(absl::Hours(1));
  term_->TrustUntil(absl::InfiniteDuration());
  CoreBatch hit;
  hit.effects.needs_leadership = true;
  EXPECT_FALSE(Commit(std::move(hit)).entry);
  term_->End("deposed");
  EXPECT_EQ(outcome_.get(), absl::AbortedError("deposed"));
}

TEST_F(TermTest, NothingIsCommittedOrAnsweredAfterAnUnreadableRecord) {
  Begin(absl::Milliseconds(1));
  term_->TrustUntil(absl::InfiniteDuration());
  log_->OnUnreadable("task 1: its block is missing");
  EXPECT_TRUE(absl::IsAborted(log_->Commit({}, &written_)));
  EXPECT_TRUE(absl::IsAborted(log_->Commit(CommitAfter({}), &written_)));
  EXPECT_FALSE(term_->Next());
  EXPECT_EQ(integrity_.health(), StoreHealth::kCorrupt);
}

TEST(IntegrityTest, OnlyAnInconsistencyThatSurvivesARepairIsSkipped) {
  for (const bool is_same : {true, false}) {
    repair::Integrity integrity;
    integrity.OnInconsistency("task 1");
    integrity.OnReplaced();
    integrity.ResetGate();
    integrity.OnInconsistency(is_same ? "task 1" : "task 2");
    EXPECT_EQ(integrity.TakeSkipped(), is_same);
    EXPECT_NE(integrity.blocked(), is_same);
  }
}

TEST(IntegrityTest, ALackOfResourcesEndsTheTermButIsNoCorruption) {
  repair::Integrity integrity;
  integrity.ResetGate(repair::Skipping::kAlways);
  integrity.OnFailedRead(absl::UnavailableError("IO error: 000012.sst: Too many open files"));
  EXPECT_TRUE(integrity.blocked());
  EXPECT_EQ(integrity.health(), StoreHealth::kIntact);
  integrity.OnFailedRead(absl::UnavailableError("IO error: 000012.sst: Input/output error"));
  EXPECT_EQ(integrity.health(), StoreHealth::kCorrupt);
}

TEST_F(TermTest, AQuestionThatNobodyConfirmsRecallsTheEngine) {
  Begin(absl::Milliseconds(1));
  EXPECT_TRUE(absl::IsAborted(log_->Commit({}, &written_)));
  EXPECT_TRUE(term_->recalled());
}

// A leader whose log begins behind commit 100.
class PeersTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kCluster = 5;
  static constexpr uint64_t kEpoch = 8;

  PeersTest() {
    replica_.OnAnswer({replica_.Step(now_, 0).requests.at(0).number, 0, {}}, now_);
    ClusterRecord origin;
    origin.cluster = kCluster;
    replica_.BeginAnew(kEpoch, now_, origin);
    const RecordRequest claim = replica_.Step(now_, 0).requests.at(0);
    replica_.OnAnswer({claim.number, 1, *claim.change}, now_);
  }
  static Replica::Options Rules() {
    Replica::Options rules;
    rules.card = {rules.self = BrokerId(1), "a", "a:1", "a:2"};
    return rules;
  }
  void Report(uint64_t stream, const BrokerCard& card, const CommitId& has, uint64_t cluster = kCluster) {
    wire::FromFollower message;
    message.mutable_report()->set_cluster(cluster);
    ToWire(card, message.mutable_report()->mutable_card());
    ToWire(Progress{{}, {}, kEpoch, has, has}, message.mutable_progress());
    peers_.OnMessage(stream, message, 0, log_.last().sequence, now_);
  }

  Span now_ = kHour;
  MemoryLog log_{{100, 7, 1}};
  Replica replica_{Rules(), log_, 100, now_};
  std::vector<wire::FromLeader::Verdict> verdicts_;
  Peers peers_{Rules().card, replica_, kSecond,
               [this](uint64_t, const wire::FromLeader& message) { verdicts_.push_back(message.verdict()); }};
  const BrokerCard b_{BrokerId(2), "b", "b:1", "b:2"};
};

TEST_F(PeersTest, TheLogIsKeptForAFollowerUntilItsCopyIsLevel) {
  Report(1, b_, {});
  EXPECT_THAT(verdicts_, ElementsAre(wire::FromLeader::VERDICT_NEEDS_COPY));
  EXPECT_EQ(peers_.Successor(now_), nullptr);
  // It opens the copy.
  peers_.OnEnd(1);
  now_ += 10 * kSecond;
  EXPECT_EQ(peers_.NeededAfter(now_), 100u);
  EXPECT_EQ(peers_.NeededAfter(now_ + kHour), UINT64_MAX);
  for (int report = 0; report < 2; ++report) Report(2, b_, log_.last());
  EXPECT_EQ(peers_.NeededAfter(now_), UINT64_MAX);
  EXPECT_EQ(peers_.Successor(now_)->card, b_);
  EXPECT_EQ(peers_.Successor(now_ + 2 * kSecond), nullptr);
}

TEST_F(PeersTest, ANameIsFreeAgainWhenItsBrokerHasGone) {
  const BrokerCard clone{BrokerId(3), "b", "c:1", "c:2"};
  Report(1, b_, log_.last());
  Report(2, clone, log_.last());
  EXPECT_THAT(verdicts_, ElementsAre(wire::FromLeader::VERDICT_NAME_TAKEN));
  EXPECT_EQ(replica_.follower(clone.id), nullptr);
  peers_.OnEnd(1);
  Report(2, clone, log_.last());
  EXPECT_TRUE(peers_.IsLevel(clone.id, now_));
}

TEST_F(PeersTest, ABrokerOfAnotherClusterIsNoCopy) {
  Report(1, b_, log_.last(), kCluster + 1);
  EXPECT_EQ(replica_.follower(b_.id), nullptr);
}

// The leader a with the followers b and c, which are in sync. Commits need two replicas.
class FollowersTest : public ::testing::Test {
 protected:
  struct Remote {
    BrokerCard card;
    uint64_t stream = 0;
    DiskLevel disk = DiskLevel::kRoomy;
  };

  FollowersTest() {
    record_.cluster = 5;
    record_.epoch = 7;
    record_.copies = 2;
    record_.leader = c_.card.id;
    record_.last = log_.last();
    record_.brokers = {Rules().card, b_.card, c_.card};
    while (replica_.led_epoch() == 0) Run(Replica::kStepEvery);
    ReportBoth();
  }
  static Replica::Options Rules() {
    Replica::Options rules;
    rules.card = {rules.self = BrokerId(1), "a", "a:1", "a:2"};
    return rules;
  }
  void Run(Span time) {
    now_ += time;
    for (const RecordRequest& request : replica_.Step(now_, 0).requests) {
      if (request.change) record_ = *request.change;
      revision_ += request.change.has_value();
      replica_.OnAnswer({request.number, revision_, record_}, now_);
    }
  }
  void Report(const Remote& remote, const CommitId& has) {
    wire::FromFollower message;
    message.mutable_report()->set_cluster(record_.cluster);
    message.mutable_report()->set_short_of_space(remote.disk >= DiskLevel::kShort);
    message.mutable_report()->set_recently_short(remote.disk >= DiskLevel::kRecentlyShort);
    ToWire(remote.card, message.mutable_report()->mutable_card());
    ToWire(Progress{{}, {}, record_.epoch, has, has}, message.mutable_progress());
    peers_.OnMessage(remote.stream, message, 0, log_.last().sequence, now_);
  }
  void ReportBoth() {
    Report(b_, log_.last());
    Report(c_, log_.last());
  }
  // With the confirmation of only this follower.
  CommitId Commit(const Remote& holder) {
    replica_.Commit(NextEntry(log_.last(), record_.epoch, 1), now_);
    replica_.OnSynced(log_.last(), now_);
    Report(holder, log_.last());
    Run(kMilli);
    EXPECT_EQ(record_.last, log_.last());
    return log_.last();
  }
  void RunTwoHeartbeats() {
    for (int beat = 0; beat < 2; ++beat) Run(Rules().beat_every);
  }
  void Drain() {
    replica_.SetDrained("a", true);
    Run(Rules().beat_every);
  }
  bool IsInSync(const Remote& remote) const { return peers_.IsLevel(remote.card.id, now_); }
  absl::Status Space() const { return CheckReplicaSpace(replica_, peers_, now_); }
  std::string NextLeader(DiskLevel own) const {
    const Peers::Peer* const next = BetterLeader(replica_, peers_, own, now_);
    return next == nullptr ? "a" : next->card.name;
  }

  Remote b_{{BrokerId(2), "b", "b:1", "b:2"}, 1};
  Remote c_{{BrokerId(3), "c", "c:1", "c:2"}, 2};
  Span now_ = kHour;
  ClusterRecord record_;
  int64_t revision_ = 1;
  MemoryLog log_{{100, 7, 1}};
  Replica replica_{Rules(), log_, 100, now_};
  Peers peers_{Rules().card, replica_, kSecond, [](uint64_t, const wire::FromLeader&) {}};
};

TEST_F(FollowersTest, ReachingAnOldCommitIsNotBeingInSync) {
  const CommitId before = log_.last();
  const CommitId old = Commit(b_);
  Report(c_, before);
  Commit(b_);
  Run(2 * kSecond);
  Report(c_, old);
  EXPECT_FALSE(IsInSync(c_));
  Report(c_, log_.last());
  EXPECT_TRUE(IsInSync(c_));
}

TEST_F(FollowersTest, AFollowerThatReconnectsMustCatchUpFirst) {
  const CommitId before = log_.last();
  const CommitId missed = Commit(b_);
  c_.stream = 3;
  Report(c_, before);
  EXPECT_FALSE(IsInSync(c_));
  Commit(b_);
  Report(c_, missed);
  EXPECT_TRUE(IsInSync(c_));
}

TEST_F(FollowersTest, AFollowerThatHasLostEntriesIsNotInSync) {
  const CommitId before = log_.last();
  Commit(c_);
  c_.stream = 3;
  Report(c_, before);
  EXPECT_FALSE(IsInSync(c_));
  EXPECT_EQ(replica_.follower(c_.card.id)->synced, before.sequence);
}

TEST_F(FollowersTest, AFullDiskKeepsTheLogForAFollowerThatRestarts) {
  Commit(b_);
  peers_.OnEnd(c_.stream);
  EXPECT_EQ(peers_.WantedAfter(now_ + 10 * kSecond), 100u);
  EXPECT_EQ(peers_.WantedAfter(now_ + kHour), UINT64_MAX);
}

TEST_F(FollowersTest, EnqueuesStopWhenCommitsDependOnAFullFollower) {
  c_.disk = DiskLevel::kShort;
  ReportBoth();
  EXPECT_TRUE(Space().ok());
  peers_.OnEnd(b_.stream);
  EXPECT_THAT(std::string(Space().message()), HasSubstr("on broker c;"));
  peers_.OnEnd(c_.stream);
  EXPECT_TRUE(Space().ok());
  peers_.OnStopped(c_.card.id, "it is full", now_);
  EXPECT_TRUE(absl::IsResourceExhausted(Space()));
  replica_.LowerCopies(1);
  Run(Rules().beat_every);
  EXPECT_TRUE(Space().ok());
}

TEST_F(FollowersTest, AFullLeaderHandsOverOnlyIfEnoughOthersHaveHadRoomForAMinute) {
  EXPECT_EQ(NextLeader(DiskLevel::kRecentlyShort), "a");
  EXPECT_EQ(NextLeader(DiskLevel::kShort), "b");
  DiskGauge gauge;
  for (const Span since : {Span{0}, 59 * kSecond, kMinute}) {
    c_.disk = gauge.Update(/*is_short=*/since == 0, /*is_critical=*/false, since);
    ReportBoth();
    EXPECT_EQ(NextLeader(DiskLevel::kShort), since < kMinute ? "a" : "b") << since;
  }
}

TEST_F(FollowersTest, ADrainWorksWhileAllDisksAreFull) {
  Drain();
  b_.disk = c_.disk = DiskLevel::kShort;
  ReportBoth();
  EXPECT_EQ(NextLeader(DiskLevel::kShort), "b");
  EXPECT_EQ(NextLeader(DiskLevel::kRoomy), "b");
}

TEST_F(FollowersTest, ADrainedLeaderStaysIfItsSuccessorWouldHandBack) {
  replica_.SetDrained("c", true);
  Drain();
  b_.disk = DiskLevel::kRecentlyShort;
  ReportBoth();
  EXPECT_EQ(NextLeader(DiskLevel::kRoomy), "a");
}

TEST_F(FollowersTest, ADiscardWaitsForOtherCopiesOfAllThatTheFollowerHas) {
  Commit(c_);
  peers_.OnEnd(c_.stream);
  const DiscardApproval approval(replica_, c_.card.id);
  RunTwoHeartbeats();
  EXPECT_TRUE(approval.IsLikely(peers_, now_));
  EXPECT_FALSE(approval.TryGrant(peers_, now_));
  Report(b_, log_.last());
  EXPECT_TRUE(approval.TryGrant(peers_, now_));
}

TEST_F(FollowersTest, TwoFollowersDoNotDiscardOnEachOthersAccount) {
  const DiscardApproval of_b(replica_, b_.card.id);
  const DiscardApproval of_c(replica_, c_.card.id);
  peers_.OnEnd(b_.stream);
  EXPECT_FALSE(of_b.TryGrant(peers_, now_));  // a may have been deposed
  RunTwoHeartbeats();
  EXPECT_TRUE(of_b.TryGrant(peers_, now_));
  peers_.OnEnd(c_.stream);
  EXPECT_FALSE(of_c.TryGrant(peers_, now_));
}

TEST_F(FollowersTest, ALateApprovalDoesNotAffectAFollowerThatHasReturned) {
  peers_.OnEnd(c_.stream);
  const DiscardApproval of_c(replica_, c_.card.id);
  const DiscardApproval of_b(replica_, b_.card.id);
  RunTwoHeartbeats();
  c_.stream = 3;
  ReportBoth();
  EXPECT_FALSE(of_c.TryGrant(peers_, now_));
  peers_.OnEnd(b_.stream);
  EXPECT_TRUE(of_b.TryGrant(peers_, now_));
}

TEST_F(FollowersTest, ANewTermKnowsOfNoFollowerInSync) {
  ASSERT_TRUE(IsInSync(c_));
  replica_.Renew(now_);
  while (replica_.led_epoch() == 0) Run(Replica::kStepEvery);
  Report(b_, log_.last());
  EXPECT_TRUE(IsInSync(b_));
  EXPECT_FALSE(IsInSync(c_));
}

TEST(DiscardTest, AStoreIsKeptIfARollbackHasDroppedOnlyItsLastCommit) {
  MemoryLog log;
  ClusterRecord record;
  record.epoch = 7;
  const auto commit = [&] {
    log.Append(NextEntry(log.last(), record.epoch, 1));
    AdvanceRecord(log.last(), /*acknowledges=*/true, &record);
  };
  const auto next_term = [](ClusterRecord from) {
    ++from.epoch;
    AdvanceRecord(NextEntry(from.last, from.epoch, 2).id, /*acknowledges=*/false, &from);
    return from;
  };
  commit();
  const ClusterRecord backup = record;
  commit();
  EXPECT_TRUE(LeaderHasLog(next_term(record), log, backup));
  EXPECT_FALSE(LeaderHasLog(next_term(backup), log, backup));
  // The noted record is the only evidence after the log was lost.
  EXPECT_TRUE(LeaderHasLog(next_term(record), MemoryLog(), record));
  EXPECT_FALSE(LeaderHasLog(next_term(backup), MemoryLog(), record));
}

TEST(DiscardTest, RetainedWriteAheadLogsAreNoRoomForACopy) {
  const testing::TempFolder temporary;
  const auto data = DataDir::Open(temporary.path() + "/data");
  ASSERT_TRUE(data.ok()) << data.status();
  const ClusterFolder folder(**data);
  ASSERT_TRUE(folder.Prepare().ok());
  std::filesystem::create_directories((*data)->db_path());
  testing::WriteFile((*data)->db_path() + "/000001.sst", std::string(1, 'x'));
  testing::WriteFile((*data)->db_path() + "/000002.log", std::string(10, 'x'));
  testing::WriteFile(folder.log_path() + "/1.log", std::string(100, 'x'));
  const auto used_bytes = [&] {
    uint64_t bytes = 0;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(temporary.path())) {
      if (entry.is_regular_file()) bytes += entry.file_size();
    }
    return bytes;
  };
  const uint64_t expected = used_bytes() - folder.DiscardableBytes();
  ASSERT_TRUE(folder.DiscardStore().ok());
  ASSERT_TRUE(folder.Prepare().ok());
  EXPECT_EQ(used_bytes(), expected);
}

// The upgraded broker a has claimed a term from c. b is the third broker.
class FormatUpgradeTest : public ::testing::Test {
 protected:
  static constexpr uint32_t kOld = 6;
  static constexpr uint32_t kNew = 7;

  FormatUpgradeTest() {
    record_.cluster = 5;
    record_.epoch = 7;
    record_.leader = c_.id;
    record_.format = kOld;
    record_.last = log_.last();
    record_.brokers = {Rules().card, b_, c_};
    Claim();
  }
  static Replica::Options Rules() {
    Replica::Options rules;
    rules.card = {rules.self = BrokerId(1), "a", "a:1", "a:2"};
    rules.format = kNew;
    return rules;
  }
  void Step() {
    now_ += Replica::kStepEvery;
    if (replica_.led_epoch() != 0) upgrade_.Tend(replica_, peers_, 0, now_);
    const Replica::Output output = replica_.Step(now_, 0);
    for (const Entries& entries : output.entries) {
      if (entries.take_over) invited_.push_back(entries.to);
    }
    for (const RecordRequest& request : output.requests) {
      if (request.change) record_ = *request.change;
      revision_ += request.change.has_value();
      replica_.OnAnswer({request.number, revision_, record_}, now_);
    }
  }
  void Claim() {
    while (replica_.led_epoch() == 0) Step();
  }
  void Report(const BrokerCard& card, uint32_t format, bool stopping = false) {
    wire::FromFollower message;
    message.mutable_report()->set_cluster(record_.cluster);
    if (format != kOld) message.mutable_report()->set_format(format);
    if (stopping) message.mutable_report()->add_warnings(kStoppingWarning);
    ToWire(card, message.mutable_report()->mutable_card());
    ToWire(Progress{{}, {}, record_.epoch, log_.last(), log_.last()}, message.mutable_progress());
    peers_.OnMessage(card.id.value(), message, 0, log_.last().sequence, now_);
  }

  const BrokerCard b_{BrokerId(2), "b", "b:1", "b:2"};
  const BrokerCard c_{BrokerId(3), "c", "c:1", "c:2"};
  Span now_ = kHour;
  ClusterRecord record_;
  int64_t revision_ = 1;
  std::vector<BrokerId> invited_;
  MemoryLog log_{{100, 7, 1}};
  Replica replica_{Rules(), log_, 100, now_};
  Peers peers_{Rules().card, replica_, kSecond, [](uint64_t, const wire::FromLeader&) {}};
  FormatUpgrade upgrade_;
};

TEST_F(FormatUpgradeTest, AnOlderFollowerGetsTheTerm) {
  Report(c_, kNew);
  Step();
  Report(b_, kOld);
  Step();
  EXPECT_THAT(invited_, ElementsAre(b_.id));
  EXPECT_EQ(record_.format, kOld);
}

TEST_F(FormatUpgradeTest, TheFormatRisesAtOnceWhenTheLastOlderBrokerStops) {
  Report(b_, kNew);
  Report(c_, kOld, /*stopping=*/true);
  peers_.OnEnd(c_.id.value());
  Step();
  EXPECT_EQ(record_.format, kNew);
}

TEST_F(FormatUpgradeTest, ABrokerThatIsDownDelaysTheUpgradeOnlyBriefly) {
  Report(b_, kNew);
  const Span deadline = now_ + Rules().failover_after;
  while (now_ < deadline) Step();
  EXPECT_EQ(record_.format, kOld);
  Step();
  EXPECT_EQ(record_.format, kNew);
}

TEST_F(FormatUpgradeTest, AnOlderBrokerThatDoesNotTakeOverIsNotInvitedAgain) {
  Report(b_, kOld);
  Step();
  Claim();
  Report(b_, kOld);
  Step();
  EXPECT_THAT(invited_, ElementsAre(b_.id));
  EXPECT_EQ(record_.format, kNew);
}

}  // namespace
}  // namespace penstock::broker

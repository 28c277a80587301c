#include "broker/cluster/lineage.h"

#include <vector>

#include "gtest/gtest.h"
#include "tests/cluster/memory_log.h"
#include "tests/simulation/sim_loop.h"
#include "tests/support/seeds.h"

namespace penstock::broker {
namespace {

// A full history, and the record that summarizes it.
struct Branch {
  MemoryLog log;
  ClusterRecord record;

  void Commit(uint64_t epoch, uint64_t content, bool acknowledges = true) {
    log.Append(NextEntry(log.last(), epoch, content));
    AdvanceRecord(log.last(), acknowledges, &record);
  }
  void AddTerms(uint64_t terms, SimRandom& random) {
    for (; terms > 0; --terms) {
      const uint64_t epoch = log.last().epoch + 1 + random.Below(2);
      for (int64_t left = random.Between(1, 4); left > 0; --left) Commit(epoch, random.Bits());
    }
  }
  LogPosition At(uint64_t sequence) const { return PositionOf(log.At(sequence), record.epoch_starts); }
};

TEST(LineageTest, AgreesWithFullHistoriesThatReuseEpochs) {
  int equal_epochs = 0;
  for (uint64_t seed = 1; seed <= 500; ++seed) {
    SimRandom random(seed);
    Branch original;
    original.AddTerms(1 + random.Below(4), random);
    Branch restored = original;
    // Only one branch can continue the term in which etcd's backup was made.
    for (uint64_t left = random.Below(3); left > 0; --left) original.Commit(original.log.last().epoch, random.Bits());
    original.AddTerms(random.Below(4), random);
    restored.AddTerms(random.Below(4), random);
    for (const auto& [own, other] : {std::pair(&original, &restored), std::pair(&restored, &original)}) {
      for (uint64_t sequence = 0; sequence <= other->log.last().sequence; ++sequence) {
        const LogPosition position = other->At(sequence);
        const bool has = own->log.Has(position.commit);
        ASSERT_EQ(HistoryContains(own->record, position), has) << "seed " << seed << ", commit " << sequence;
        equal_epochs +=
            !has && sequence < own->log.last().sequence && own->log.At(sequence).epoch == position.commit.epoch;
      }
    }
  }
  EXPECT_GT(equal_epochs, 0);
}

TEST(LineageTest, NeverDeniesItsOwnCommitsWhenEpochStartsAreUnknown) {
  SimRandom random(1);
  Branch branch;
  branch.AddTerms(2 * kEpochStartsKept, random);
  EXPECT_EQ(branch.record.epoch_starts.size(), kEpochStartsKept);
  for (uint64_t sequence = 0; sequence <= branch.log.last().sequence; ++sequence) {
    EXPECT_TRUE(HistoryContains(branch.record, branch.At(sequence))) << sequence;
    EXPECT_TRUE(HistoryContains(branch.record, {branch.log.At(sequence)})) << sequence;
    EXPECT_TRUE(HistoryContains({}, branch.log.last(), branch.At(sequence))) << sequence;
  }
}

TEST(LineageTest, ATrimmedLogAndTheNotedRecordGiveTheEpochStarts) {
  for (uint64_t seed = 1; seed <= Seeds(200); ++seed) {
    SimRandom random(seed);
    Branch branch;
    branch.AddTerms(random.Below(kEpochStartsKept), random);
    const ClusterRecord noted = branch.record;
    branch.AddTerms(random.Below(kEpochStartsKept), random);
    const uint64_t last = branch.log.last().sequence;
    branch.log.Trim(random.Below(noted.last.sequence + 1));
    std::vector<CommitId> starts = branch.record.epoch_starts;
    ASSERT_EQ(EpochStartsOf(branch.log, last, noted.epoch_starts), starts) << "seed " << seed;

    // A noted record from before the base's epoch would leave a gap.
    branch.log.Trim(noted.last.sequence + random.Below(last - noted.last.sequence + 1));
    const CommitId base = branch.log.base();
    if (base != noted.last) std::erase_if(starts, [&](const CommitId& id) { return id.epoch <= base.epoch; });
    ASSERT_EQ(EpochStartsOf(branch.log, last, noted.epoch_starts), starts) << "seed " << seed;
  }
}

TEST(LineageTest, TheRecordKeepsTheLastAcknowledgedCommit) {
  Branch branch;
  branch.Commit(1, 1);
  branch.Commit(1, 2, /*acknowledges=*/false);
  branch.Commit(2, 3, /*acknowledges=*/false);
  EXPECT_EQ(branch.record.acknowledged, branch.log.At(1));
  branch.Commit(2, 4);
  EXPECT_EQ(branch.record.acknowledged, std::nullopt);
}

}  // namespace
}  // namespace penstock::broker

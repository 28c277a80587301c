#include "broker/cluster/log_files.h"

#include <filesystem>
#include <memory>
#include <vector>

#include "gtest/gtest.h"
#include "tests/cluster/memory_log.h"
#include "tests/simulation/sim_loop.h"
#include "tests/support/file_damage.h"
#include "tests/support/power_loss_fs.h"
#include "tests/support/seeds.h"
#include "tests/support/temp_folder.h"

namespace penstock::broker {
namespace {

class LogFilesTest : public ::testing::Test {
 protected:
  // A file has three entries of 100 bytes.
  void Open(const CommitId& applied = {}) {
    log_ = nullptr;
    auto opened = LogFiles::Open({folder_.path(), 300, env_.get()}, applied);
    ASSERT_TRUE(opened.ok()) << opened.status();
    log_ = *std::move(opened);
  }
  void Append(int count, uint64_t epoch = 1, size_t bytes = 100) {
    for (int i = 0; i < count; ++i) {
      model_.Append(NextEntry(model_.last(), epoch, ++content_, bytes));
      log_->Append(*model_.Read(model_.last().sequence));
    }
  }
  void Fill(int count) {
    Open();
    Append(count);
    ASSERT_TRUE(log_->Sync().ok());
  }
  void ExpectEntries(uint64_t base, uint64_t last) {
    ASSERT_EQ(log_->base(), model_.At(base));
    ASSERT_EQ(log_->last(), model_.At(last));
    for (uint64_t sequence = base + 1; sequence <= last; ++sequence) {
      const std::optional<Entry> entry = log_->Read(sequence);
      ASSERT_TRUE(entry) << log_->Sync();
      ASSERT_EQ(entry->id, model_.At(sequence));
      ASSERT_EQ(*entry->operations, *model_.Read(sequence)->operations);
    }
  }
  std::vector<std::string> Files() const { return testing::FilesIn(folder_.path(), ".log"); }

  const testing::TempFolder folder_;
  const std::shared_ptr<testing::PowerLossFs> fs_ = std::make_shared<testing::PowerLossFs>();
  const std::unique_ptr<rocksdb::Env> env_ = testing::NewPowerLossEnv(fs_);
  std::unique_ptr<LogFiles> log_;
  MemoryLog model_;
  uint64_t content_ = 0;
};

TEST_F(LogFilesTest, EntriesComeBackFromSeveralFiles) {
  Fill(10);
  ExpectEntries(0, 10);
  Open();
  EXPECT_EQ(Files().size(), 4u);
  EXPECT_EQ(log_->discarded_bytes(), 0u);
  Append(1, 1, 0);
  Append(1, 1, 1 << 20);
  Append(1);
  ExpectEntries(0, 13);
}

TEST_F(LogFilesTest, OpeningReadOnlyChangesNoFile) {
  const auto expect_last = [&](const CommitId& last) {
    const auto before = testing::Fingerprint(folder_.path());
    const auto log = LogFiles::OpenReadOnly({.folder = folder_.path()});
    ASSERT_TRUE(log.ok()) << log.status();
    EXPECT_EQ((*log)->last(), last);
    EXPECT_EQ(testing::Fingerprint(folder_.path()), before);
  };
  expect_last({});
  Fill(11);
  log_ = nullptr;
  const std::vector<std::string> files = Files();
  std::filesystem::remove(files[1]);
  std::filesystem::resize_file(files.back(), std::filesystem::file_size(files.back()) - 1);
  expect_last(model_.At(10));
}

TEST_F(LogFilesTest, SealingLetsTheNewestEntriesBeDropped) {
  Fill(5);
  EXPECT_EQ(log_->SealThrough(3), 3u);
  EXPECT_EQ(log_->SealThrough(4), 5u);
  EXPECT_EQ(log_->SealThrough(5), 5u);
  EXPECT_EQ(Files().size(), 3u);
  log_->Drop(5, 0);
  Open(model_.last());
  ExpectEntries(5, 5);
  Append(2);
  ExpectEntries(5, 7);
}

TEST_F(LogFilesTest, WhatIsCutStaysAway) {
  Fill(10);
  for (const uint64_t sequence : {9, 6, 4, 0}) {
    log_->CutAfter(sequence);
    model_.CutAfter(sequence);
    Append(1, 20 - sequence);
    ExpectEntries(0, sequence + 1);
    Open();
    ExpectEntries(0, sequence + 1);
  }
}

TEST_F(LogFilesTest, OnlyFilesThatTheStoreHasAndNobodyKeepsAreDropped) {
  Fill(10);
  log_->Drop(5, 0);
  ExpectEntries(3, 10);
  log_->Drop(10, 500);
  ExpectEntries(6, 10);
  log_->Drop(10, 0);
  Open(model_.At(10));
  ExpectEntries(9, 10);
}

TEST_F(LogFilesTest, AStoreThatTheLogDoesNotReachBeginsANewLog) {
  Fill(10);
  for (const CommitId& applied : {CommitId{5, 9, 9}, CommitId{50, 9, 9}}) {
    Open(applied);
    EXPECT_EQ(log_->base(), applied);
    EXPECT_EQ(log_->last(), applied);
    EXPECT_GT(log_->discarded_bytes(), 0u);
    EXPECT_EQ(Files().size(), 1u);
  }
}

TEST_F(LogFilesTest, DamageBeforeTheStoresCommitCostsNoLaterEntry) {
  Fill(10);
  testing::FlipBit(Files()[1], 200);
  Open(model_.At(7));
  ExpectEntries(6, 10);
}

TEST_F(LogFilesTest, NoFlippedBitIsTakenForAnEntry) {
  Fill(7);
  std::vector<std::pair<std::string, std::string>> whole;
  for (const std::string& path : Files()) whole.emplace_back(path, testing::ReadFile(path));
  constexpr uint64_t kHead = 28, kEntry = 132;
  for (uint64_t offset = 0; offset < whole[1].second.size(); offset += 3) {
    log_ = nullptr;
    for (const auto& [path, content] : whole) testing::WriteFile(path, content);
    testing::FlipBit(whole[1].first, offset, static_cast<int>(offset % 8));
    Open();
    ExpectEntries(0, offset < kHead ? 3 : 3 + (offset - kHead) / kEntry);
  }
}

TEST_F(LogFilesTest, DamageThatIsFoundLaterFailsTheLog) {
  Fill(5);
  testing::FlipBit(Files()[0], 100);
  EXPECT_FALSE(log_->Read(1));
  EXPECT_TRUE(absl::IsDataLoss(log_->Sync()));
}

TEST_F(LogFilesTest, AfterAFullDiskNothingIsSynced) {
  Fill(2);
  fs_->FillDisk(true);
  Append(3);
  fs_->FillDisk(false);
  Append(1);
  EXPECT_EQ(log_->last(), model_.last());
  EXPECT_TRUE(absl::IsResourceExhausted(log_->Sync()));
  Open();
  ExpectEntries(0, 2);
}

TEST_F(LogFilesTest, PowerCutsLoseNothingThatWasSynced) {
  SimRandom random(1);
  CommitId applied;
  Open();
  for (uint64_t cut = 1; cut <= Seeds(100); ++cut) {
    SCOPED_TRACE(cut);
    fs_->CutPowerAfter(random.Below(3'000));
    while (!fs_->power_is_off()) {
      if (random.OneIn(6)) {
        const auto sequence = static_cast<uint64_t>(
            random.Between(static_cast<int64_t>(applied.sequence), static_cast<int64_t>(model_.last().sequence)));
        log_->CutAfter(sequence);
        model_.CutAfter(sequence);
      }
      Append(1, cut, random.Below(200));
      if (random.OneIn(2) || !log_->Sync().ok()) continue;
      model_.Sync(model_.last());
      if (random.OneIn(3)) applied = model_.last();
      const bool erases = applied.sequence > log_->base().sequence && random.OneIn(4);
      if (erases) log_->SealThrough(applied.sequence);
      log_->Drop(applied.sequence, erases ? 0 : 500);
    }
    log_ = nullptr;
    fs_->LoseUnsynced(cut);
    ASSERT_NO_FATAL_FAILURE(Open(applied));
    ASSERT_GE(log_->last().sequence, model_.synced());
    ASSERT_NO_FATAL_FAILURE(ExpectEntries(log_->base().sequence, log_->last().sequence));
    model_.Crash(log_->last().sequence - model_.synced());
  }
}

}  // namespace
}  // namespace penstock::broker

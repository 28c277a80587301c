// A real RocksDB folder that shrinks by itself. Nothing but the reclaimer's clock moves.

#include "broker/storage/disk/reclaimer.h"

#include <filesystem>
#include <memory>
#include <random>
#include <string>

#include "absl/time/clock.h"
#include "gtest/gtest.h"
#include "rocksdb/db.h"
#include "tests/support/file_damage.h"
#include "tests/support/temp_folder.h"

namespace penstock::broker {
namespace {

// Tests with few files in level 0: with six, RocksDB compacts them by itself.
constexpr uint64_t kMebibyte = 1 << 20;
constexpr char kSecret[] = "the result that was to be forgotten";

class ReclaimerTest : public ::testing::Test {
 protected:
  ReclaimerTest() { Open(); }
  void Open(size_t memtable_bytes = 6 * kMebibyte) {
    reclaimer_.reset();
    store_.reset();
    RocksDbStoreOptions options;
    options.path = folder_ / "db";
    options.memtable_bytes = memtable_bytes;
    options.block_cache_bytes = size_t{8} << 20;
    absl::StatusOr<std::unique_ptr<Store>> opened = OpenRocksDbStore(options, nullptr);
    ASSERT_TRUE(opened.ok()) << opened.status();
    store_ = std::move(*opened);
    reclaimer_ = std::make_unique<Reclaimer>(*store_);
  }
  static std::string Key(int number) { return std::to_string(1'000'000 + number); }
  // What does not compress, and begins with a text to look for.
  std::string Value(size_t bytes) {
    std::string value = kSecret;
    while (value.size() < bytes) value.push_back(static_cast<char>(random_()));
    return value;
  }
  void Commit(const CommitBatch& batch) { ASSERT_TRUE(store_->Commit(batch, /*sync=*/false).ok()); }
  void Put(Family family, int first, int end, size_t bytes) {
    for (int i = first; i < end; ++i) {
      CommitBatch batch;
      batch.Put(family, Key(i), Value(bytes));
      Commit(batch);
    }
  }
  uint64_t FolderBytes() const {
    uint64_t bytes = 0;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(folder_.path())) {
      std::error_code deleted;
      const uint64_t size = entry.file_size(deleted);
      if (!deleted) bytes += size;
    }
    return bytes;
  }
  bool FolderHasTheSecret() const {
    for (const auto& entry : std::filesystem::recursive_directory_iterator(folder_.path())) {
      if (!entry.is_regular_file()) continue;
      if (penstock::testing::ReadFile(entry.path().string()).find(kSecret) != std::string::npos) return true;
    }
    return false;
  }
  // The housekeeping of so much time.
  void Pass(absl::Duration time, const DiskState& disk = {}) {
    for (const absl::Duration end = now_ + time; now_ < end;) {
      now_ += absl::Seconds(5);
      reclaimer_->Work(now_, disk);
    }
  }
  int Files(Family family) {
    std::vector<rocksdb::LiveFileMetaData> files;
    DatabaseOf(*store_)->GetLiveFilesMetaData(&files);
    const std::string name = ViewOf(*store_).families[static_cast<size_t>(family)]->GetName();
    return static_cast<int>(
        std::count_if(files.begin(), files.end(), [&](const auto& file) { return file.column_family_name == name; }));
  }

  double WrittenMebibytes(Family family) {
    const RocksDbView view = ViewOf(*store_);
    std::map<std::string, std::string> figures;
    EXPECT_TRUE(view.db->GetMapProperty(view.families[static_cast<size_t>(family)], rocksdb::DB::Properties::kCFStats,
                                        &figures));
    return std::stod(figures.at("compaction.Sum.WriteGB")) * 1024;
  }
  // Blocks of half a MiB. For each that comes, the one goes that came `backlog` before it. RocksDB keeps pace.
  void Flow(int first, int end, int backlog) {
    const std::string block = Value(kMebibyte / 2);
    for (int i = first; i < end; ++i) {
      CommitBatch batch;
      batch.Put(Family::kBlocks, Key(i), block);
      if (i >= backlog) batch.SingleDelete(Family::kBlocks, Key(i - backlog));
      Commit(batch);
      AwaitBackgroundWork(Family::kBlocks);
    }
  }
  // Makes the files that each compaction selects independent of thread scheduling.
  void AwaitBackgroundWork(Family family) {
    rocksdb::DB* const db = DatabaseOf(*store_);
    for (bool pending = true; pending;) {
      ASSERT_TRUE(db->PauseBackgroundWork().ok());  // waits for the jobs that are scheduled
      pending = Counts(family, "rocksdb.num-immutable-mem-table") + Counts(family, "rocksdb.compaction-pending") > 0;
      ASSERT_TRUE(db->ContinueBackgroundWork().ok());
      ASSERT_EQ(Counts(Family::kMeta, "rocksdb.background-errors"), 0u);
    }
  }
  uint64_t Counts(Family family, const std::string& property) {
    const RocksDbView view = ViewOf(*store_);
    uint64_t count = 0;
    EXPECT_TRUE(view.db->GetIntProperty(view.families[static_cast<size_t>(family)], property, &count));
    return count;
  }

  penstock::testing::TempFolder folder_;
  std::mt19937 random_{7};
  absl::Duration now_ = absl::Hours(5);
  std::unique_ptr<Store> store_;
  std::unique_ptr<Reclaimer> reclaimer_;
};

TEST_F(ReclaimerTest, FolderShrinksWithinAMinuteOfItsLastDeletion) {
  Put(Family::kBlocks, 0, 20, 300'000);
  ASSERT_GT(FolderBytes(), 5 * kMebibyte);
  Pass(absl::Minutes(1));
  for (int i = 0; i < 20; ++i) {
    CommitBatch batch;
    batch.SingleDelete(Family::kBlocks, Key(i));
    Commit(batch);
  }
  EXPECT_GT(FolderBytes(), 5 * kMebibyte);
  Pass(absl::Minutes(1));
  EXPECT_LT(FolderBytes(), kMebibyte);
  EXPECT_EQ(reclaimer_->dead_bytes(), 0);
}

TEST_F(ReclaimerTest, DeadDataOfAnEarlierRunAreFreedAtOnceWhenSpaceIsShort) {
  Put(Family::kBlocks, 0, 20, 300'000);
  Open();  // writes the log out to files
  for (int i = 0; i < 20; ++i) {
    CommitBatch batch;
    batch.SingleDelete(Family::kBlocks, Key(i));
    Commit(batch);
  }
  Open();
  EXPECT_GT(reclaimer_->dead_bytes(), 5 * kMebibyte) << "the watermark is judged by it";
  reclaimer_->Work(now_, {/*free_bytes=*/4 * kMebibyte, /*is_short=*/true});
  EXPECT_LT(FolderBytes(), kMebibyte);
  EXPECT_EQ(reclaimer_->dead_bytes(), 0);
}

// A queue is worked off at one end while it grows at the other.
TEST_F(ReclaimerTest, MiddleOfALongBacklogIsNotWrittenAnew) {
  constexpr int kBlocks = 800;
  constexpr int kDone = 100;
  Open(/*memtable_bytes=*/48 * kMebibyte);
  const std::string block = Value(kMebibyte / 2);
  const auto commit = [&](int put, int done) {
    CommitBatch batch;
    batch.Put(Family::kBlocks, Key(put), block);
    for (int i = 0; i < done; ++i) batch.SingleDelete(Family::kBlocks, Key(i));
    Commit(batch);
  };
  for (int i = 0; i < kBlocks; ++i) commit(i, 0);
  const RocksDbView view = ViewOf(*store_);
  ASSERT_TRUE(view.db->CompactRange({}, view.families[static_cast<size_t>(Family::kBlocks)], nullptr, nullptr).ok());
  const auto file_of_the_middle = [&] {
    std::vector<rocksdb::LiveFileMetaData> files;
    view.db->GetLiveFilesMetaData(&files);
    std::erase_if(files, [](const auto& file) {
      return file.level < 6 || file.smallestkey > Key(kBlocks / 2) || file.largestkey < Key(kBlocks / 2);
    });
    return files.at(0).name;
  };
  const std::string middle = file_of_the_middle();

  commit(kBlocks, kDone);
  // RocksDB may be at the same files on a thread of its own.
  for (const absl::Time hangs = absl::Now() + absl::Minutes(5);
       FolderBytes() > (kBlocks - kDone + 10) * block.size();) {
    ASSERT_LT(absl::Now(), hangs) << "the space is not freed";
    Pass(absl::Seconds(5));
  }
  Pass(absl::Minutes(30));
  EXPECT_EQ(file_of_the_middle(), middle);
}

// As under retries, or workers that are some seconds behind.
TEST_F(ReclaimerTest, MostBlocksOfAShortBacklogAreWrittenToOneFileOnly) {
  Open(/*memtable_bytes=*/48 * kMebibyte);
  Flow(0, 420, /*backlog=*/80);
  EXPECT_LT(WrittenMebibytes(Family::kBlocks), 1.8 * 210);
}

TEST_F(ReclaimerTest, NewBlocksOfALongBacklogDoNotWaitWhereDeletionsPass) {
  constexpr int kBacklog = 640;
  Open(/*memtable_bytes=*/48 * kMebibyte);
  Flow(0, kBacklog, kBacklog);
  const RocksDbView view = ViewOf(*store_);
  rocksdb::ColumnFamilyHandle* const blocks = view.families[static_cast<size_t>(Family::kBlocks)];
  // So it has as many levels as one of some GiB.
  ASSERT_TRUE(view.db->SetOptions(blocks, {{"max_bytes_for_level_multiplier", "1.2"}}).ok());
  ASSERT_TRUE(view.db->CompactRange({}, blocks, nullptr, nullptr).ok());
  const double before = WrittenMebibytes(Family::kBlocks);
  Flow(kBacklog, kBacklog + 600, kBacklog);
  // Once to level 0, and once to be parted from the deletions.
  EXPECT_LT(WrittenMebibytes(Family::kBlocks) - before, 2.3 * 300);
}

// Keys on both sides of a checkpoint change with every commit.
TEST_F(ReclaimerTest, LargeCheckpointIsNotWrittenAnewAgainAndAgain) {
  constexpr int kPieces = 64;
  Open(/*memtable_bytes=*/48 * kMebibyte);
  const RocksDbView view = ViewOf(*store_);
  rocksdb::ColumnFamilyHandle* const meta = view.families[static_cast<size_t>(Family::kMeta)];
  const std::string piece = Value(kMebibyte);
  const auto commit = [&](int number) {
    CommitBatch batch;
    batch.Put(Family::kMeta, "0", "before");
    if (number < kPieces) batch.Put(Family::kMeta, Key(number), piece);
    batch.Put(Family::kMeta, "t", "behind");
    Commit(batch);
    AwaitBackgroundWork(Family::kMeta);
  };
  for (int number = 0; number < kPieces; ++number) commit(number);
  // So many that RocksDB has to compact, or it would stop the flushes.
  for (int flush = 0; flush < 200; ++flush) {
    commit(kPieces);
    ASSERT_TRUE(view.db->Flush({}, meta).ok());
    AwaitBackgroundWork(Family::kMeta);
  }
  Pass(absl::Minutes(30));
  // With a single level, the checkpoint would be rewritten after every few flushes.
  EXPECT_LT(WrittenMebibytes(Family::kMeta), 10 * kPieces);
}

// Results stand in the history, which is deleted in ranges, and in records, which are deleted one by one.
TEST_F(ReclaimerTest, WhatIsForgottenCannotBeReadInTheFilesAfterAQuarterOfAnHour) {
  Put(Family::kHistory, 0, 10, 2000);
  Put(Family::kTasks, 0, 10, 2000);
  Open();  // to files
  Put(Family::kHistory, 10, 20, 2000);
  Put(Family::kTasks, 10, 20, 2000);
  CommitBatch batch;
  batch.DeleteRange(Family::kHistory, Key(0), Key(20));
  for (int i = 0; i < 20; ++i) batch.Delete(Family::kTasks, Key(i));
  Commit(batch);
  EXPECT_TRUE(FolderHasTheSecret());
  Pass(absl::Minutes(15));
  EXPECT_FALSE(FolderHasTheSecret());
}

TEST_F(ReclaimerTest, FilesWhoseKeysOnlyGrowAreMerged) {
  constexpr int kRounds = 60;
  for (int i = 0; i < kRounds; ++i) {
    Put(Family::kHistory, 10 * i, 10 * i + 10, 1000);
    const RocksDbView view = ViewOf(*store_);
    ASSERT_TRUE(view.db->Flush(rocksdb::FlushOptions(), view.families).ok());
    Pass(absl::Seconds(5));
  }
  // RocksDB moves them to the last level on a thread of its own.
  while (Files(Family::kHistory) > 15) Pass(absl::Seconds(5));
  for (int i = 0; i < 10 * kRounds; ++i) ASSERT_TRUE(store_->Get(Family::kHistory, Key(i)).ok()) << i;
}

TEST_F(ReclaimerTest, NothingIsWrittenWhenNothingWasDeleted) {
  Put(Family::kBlocks, 0, 10, 100'000);
  const auto before = penstock::testing::FilesIn(folder_.path(), "");
  Pass(absl::Minutes(30));
  EXPECT_EQ(penstock::testing::FilesIn(folder_.path(), ""), before);
}

TEST_F(ReclaimerTest, StoppedOneChangesNothing) {
  Put(Family::kBlocks, 0, 10, 100'000);
  CommitBatch batch;
  for (int i = 0; i < 10; ++i) batch.SingleDelete(Family::kBlocks, Key(i));
  Commit(batch);
  reclaimer_->Stop();
  const auto before = penstock::testing::FilesIn(folder_.path(), "");
  Pass(absl::Minutes(1));
  EXPECT_EQ(penstock::testing::FilesIn(folder_.path(), ""), before);
}

}  // namespace
}  // namespace penstock::broker

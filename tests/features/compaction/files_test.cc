// Checks the behavior of RocksDB that a forced compaction relies on.

#include <atomic>
#include <memory>
#include <string>

#include "broker/compaction/manifest_keys.h"
#include "broker/compaction/tables.h"
#include "broker/storage/keys.h"
#include "gtest/gtest.h"
#include "rocksdb/db.h"
#include "tests/support/file_damage.h"
#include "tests/support/temp_folder.h"

namespace penstock::broker::compaction {
namespace {

// Uses the index, whose files are not compressed.
class CompactionFilesTest : public ::testing::Test {
 protected:
  static constexpr auto kIndex = static_cast<size_t>(Family::kIndex);

  // An empty value deletes the key.
  void WriteAndFlush(const std::string& key, const std::string& value) {
    CommitBatch batch;
    value.empty() ? batch.Delete(Family::kIndex, key) : batch.Put(Family::kIndex, key, value);
    ASSERT_TRUE(store_->Commit(batch, /*sync=*/false).ok());
    ASSERT_TRUE(view_.db->Flush({}, view_.families[kIndex]).ok());
  }
  absl::Status RewriteIndex() { return RewriteTables(view_, kIndex, view_.db->GetLatestSequenceNumber(), stopped_); }
  std::string ReadLiveFiles(const std::string& kind) const {
    std::vector<std::string> names;
    uint64_t manifest_bytes = 0;
    EXPECT_TRUE(view_.db->GetLiveFiles(names, &manifest_bytes, /*flush_memtable=*/false).ok());
    std::string content;
    for (const std::string& name : names) {
      if (name.find(kind) != std::string::npos) content += penstock::testing::ReadFile(folder_ / "db" + name);
    }
    return content;
  }
  bool TablesContain(const std::string& text) const { return ReadLiveFiles(".sst").find(text) != std::string::npos; }

  const penstock::testing::TempFolder folder_;
  const std::unique_ptr<Store> store_ =
      OpenRocksDbStore({.path = folder_ / "db", .compactions = false}, nullptr).value();
  const RocksDbView view_ = ViewOf(*store_);
  std::atomic<bool> stopped_ = false;
};

TEST_F(CompactionFilesTest, RemovesATombstoneThatOverlapsNoOtherFile) {
  WriteAndFlush("secret", "");
  ASSERT_TRUE(TablesContain("secret"));
  ASSERT_TRUE(RewriteIndex().ok());
  EXPECT_FALSE(TablesContain("secret"));
}

TEST_F(CompactionFilesTest, RemovesAnOverwrittenValueThatASnapshotKeptInTheLastLevel) {
  WriteAndFlush("key", "secret");
  auto snapshot = store_->Snapshot();
  WriteAndFlush("key", "public");
  ASSERT_TRUE(view_.db->CompactRange({}, view_.families[kIndex], nullptr, nullptr).ok());
  snapshot.reset();
  ASSERT_TRUE(TablesContain("secret"));
  ASSERT_TRUE(RewriteIndex().ok());
  EXPECT_FALSE(TablesContain("secret"));
  EXPECT_EQ(store_->Get(Family::kIndex, "key").value(), "public");

  const std::string manifest = ReadLiveFiles("MANIFEST");
  ASSERT_TRUE(RewriteIndex().ok());
  EXPECT_EQ(ReadLiveFiles("MANIFEST"), manifest) << "a clean file was rewritten";
}

TEST_F(CompactionFilesTest, AStoppedRewriteFails) {
  WriteAndFlush("secret", "");
  stopped_ = true;
  EXPECT_FALSE(RewriteIndex().ok());
}

TEST_F(CompactionFilesTest, FindsApplicationKeysInTheManifest) {
  const Keys keys(3);
  // The long key spans two blocks of the MANIFEST.
  const std::set<std::string> expected = {keys.Unique(QueueId(1), "k"),
                                          keys.Cache(QueueId(2), std::string(40'000, 'c'))};
  WriteAndFlush(*expected.begin(), "value");
  WriteAndFlush(*expected.rbegin(), "");
  WriteAndFlush(keys.Request(1, 2), "value");
  EXPECT_EQ(FindApplicationKeys(ReadLiveFiles("MANIFEST"), 3), expected);
}

TEST_F(CompactionFilesTest, FindsTheFirstAndTheLastKeyOfAFile) {
  const Keys keys(0);
  const std::set<std::string> expected = {keys.Cache(QueueId(1), "first"), keys.Unique(QueueId(1), "last")};
  CommitBatch batch;
  batch.Put(Family::kIndex, *expected.begin(), "value");
  ASSERT_TRUE(store_->Commit(batch, /*sync=*/false).ok());
  WriteAndFlush(*expected.rbegin(), "value");
  EXPECT_EQ(FindApplicationKeys(ReadLiveFiles("MANIFEST"), 0), expected);
}

// Level 0 followed by the file number 67 or 85 has the bytes of a key prefix: partition 0 and 'C' or 'U'.
TEST_F(CompactionFilesTest, DoesNotTakeAFileNumberForAKey) {
  const std::string key = Keys(0).Cursor(std::string(100, '\0'));
  for (int i = 0; i < 'U' / 2; ++i) WriteAndFlush(key, "value");
  ASSERT_NE(ReadLiveFiles("000067.sst"), "") << "the test needs a table with this number";
  EXPECT_EQ(FindApplicationKeys(ReadLiveFiles("MANIFEST"), 0), std::set<std::string>());
}

}  // namespace
}  // namespace penstock::broker::compaction

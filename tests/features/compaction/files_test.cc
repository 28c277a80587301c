// Checks the behavior of RocksDB that a forced compaction relies on.

#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "broker/compaction/tables.h"
#include "gtest/gtest.h"
#include "rocksdb/db.h"
#include "rocksdb/env.h"
#include "rocksdb/file_system.h"
#include "tests/support/file_damage.h"
#include "tests/support/temp_folder.h"

namespace penstock::broker::compaction {
namespace {

// Records by how much the disk space of any table file exceeds its size, just before the file is closed.
class TableSpaceRecorder final : public rocksdb::FileSystemWrapper {
 public:
  TableSpaceRecorder() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "TableSpaceRecorder"; }
  int64_t excess() const { return excess_; }

  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->NewWritableFile(path, options, file, debug);
    if (status.ok() && path.ends_with(".sst")) *file = std::make_unique<Table>(std::move(*file), path, excess_);
    return status;
  }

 private:
  class Table final : public rocksdb::FSWritableFileOwnerWrapper {
   public:
    Table(std::unique_ptr<rocksdb::FSWritableFile> file, std::string path, std::atomic<int64_t>& excess)
        : FSWritableFileOwnerWrapper(std::move(file)), path_(std::move(path)), excess_(excess) {}

    rocksdb::IOStatus Close(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
      struct stat info {};
      EXPECT_EQ(stat(path_.c_str(), &info), 0);
      excess_ = std::max<int64_t>(excess_, (info.st_blocks * 512) - info.st_size);
      return target()->Close(options, debug);
    }

   private:
    const std::string path_;
    std::atomic<int64_t>& excess_;
  };

  std::atomic<int64_t> excess_ = 0;
};

// Uses the index, whose files are not compressed.
class CompactionFilesTest : public ::testing::Test {
 protected:
  static constexpr auto kIndex = static_cast<size_t>(Family::kIndex);

  std::unique_ptr<Store> OpenStore() const {
    RocksDbStoreOptions options = {.path = folder_ / "db", .compactions = false};
    options.env = env_.get();
    return OpenRocksDbStore(options, nullptr).value();
  }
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
  const std::shared_ptr<TableSpaceRecorder> files_ = std::make_shared<TableSpaceRecorder>();
  const std::unique_ptr<rocksdb::Env> env_ = rocksdb::NewCompositeEnv(files_);
  const std::unique_ptr<Store> store_ = OpenStore();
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

TEST_F(CompactionFilesTest, ARewriteReservesNoSpaceForDeletedData) {
  WriteAndFlush("a", "kept");
  WriteAndFlush("b", std::string(8 << 20, 'x'));
  WriteAndFlush("b", "small");
  ASSERT_TRUE(RewriteIndex().ok());
  EXPECT_LT(ReadLiveFiles(".sst").size(), size_t{1} << 20);
  EXPECT_LT(files_->excess(), 1 << 20);
}

}  // namespace
}  // namespace penstock::broker::compaction

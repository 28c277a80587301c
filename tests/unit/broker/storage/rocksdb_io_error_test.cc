// An I/O error on a chosen file and operation never aborts the process, and loses no acknowledged commit.

#include <atomic>
#include <cerrno>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "broker/storage/disk/rocksdb_store.h"
#include "common/logging.h"
#include "fmt/format.h"
#include "gtest/gtest.h"
#include "rocksdb/db.h"
#include "spdlog/details/null_mutex.h"
#include "spdlog/sinks/base_sink.h"
#include "tests/support/power_loss_fs.h"
#include "tests/support/temp_folder.h"
#include "tests/unit/broker/storage/failing_file_system.h"

namespace penstock::broker {
namespace {

// Runs a function once, after a background job has failed and before RocksDB stops accepting writes. The store logs the
// error in that interval.
class BackgroundErrorHook final : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
 public:
  std::function<void()> run;

 private:
  void sink_it_(const spdlog::details::log_msg& message) override {
    const std::string_view text(message.payload.data(), message.payload.size());
    if (text.starts_with("background error") && run && !ran_.exchange(true)) run();
  }
  void flush_() override {}

  std::atomic<bool> ran_ = false;
};

class RocksDbIoErrorTest : public ::testing::Test {
 protected:
  RocksDbIoErrorTest() { LogFor("store").sinks().push_back(hook_); }
  ~RocksDbIoErrorTest() override {
    store_.reset();
    LogFor("store").sinks().pop_back();
  }

  absl::Status Open() {
    store_.reset();
    auto opened = OpenRocksDbStore({.path = folder_ / "db", .keep_logs_seconds = 3'600, .env = env_.get()}, nullptr);
    if (opened.ok()) store_ = *std::move(opened);
    return opened.status();
  }
  rocksdb::DB& db() { return *DatabaseOf(*store_); }
  rocksdb::Status Flush() { return db().Flush({}, ViewOf(*store_).families); }
  rocksdb::Status Flush(Family family) { return db().Flush({}, ViewOf(*store_).families[static_cast<size_t>(family)]); }
  rocksdb::Status Compact(Family family) {
    rocksdb::CompactRangeOptions options;
    options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForce;
    return db().CompactRange(options, ViewOf(*store_).families[static_cast<size_t>(family)], nullptr, nullptr);
  }

  // Adds a key to kTasks. kDeltas gets a range deletion only, so its compactions have an empty output.
  absl::Status Commit(bool sync = true) {
    const std::string key = std::to_string(next_key_++);
    CommitBatch batch;
    batch.Put(Family::kTasks, key, "value");
    batch.DeleteRange(Family::kDeltas, "a", "z");
    const absl::Status status = store_->Commit(batch, sync);
    if (status.ok()) acknowledged_.push_back(key);
    EXPECT_EQ(store_->Get(Family::kTasks, key).ok(), status.ok()) << status;
    return status;
  }

  void ExpectRecovery() {
    EXPECT_TRUE(files_->triggered());
    files_->Clear();
    ASSERT_EQ(Open(), absl::OkStatus());
    for (const std::string& key : acknowledged_) EXPECT_TRUE(store_->Get(Family::kTasks, key).ok()) << key;
    EXPECT_EQ(Commit(), absl::OkStatus());
  }

  // Keeps using the store, whatever fails.
  void RunWorkload() {
    for (int round = 0; round < 2; ++round) {
      Commit().IgnoreError();
      Commit(/*sync=*/false).IgnoreError();
      Flush().PermitUncheckedError();
      for (const Family family : {Family::kDeltas, Family::kTasks}) Compact(family).PermitUncheckedError();
    }
  }

  penstock::testing::TempFolder folder_;
  const std::shared_ptr<BackgroundErrorHook> hook_ = std::make_shared<BackgroundErrorHook>();
  const std::shared_ptr<FailingFileSystem> files_ = std::make_shared<FailingFileSystem>();
  const std::unique_ptr<rocksdb::Env> env_ = penstock::testing::NewPowerLossEnv(files_);
  int next_key_ = 0;
  std::vector<std::string> acknowledged_;
  std::unique_ptr<Store> store_;
};

TEST_F(RocksDbIoErrorTest, WriteRacesWithAFailedSyncOfAClosedWal) {
  rocksdb::Status racing_write;
  hook_->run = [&] {
    rocksdb::WriteOptions options;
    options.sync = true;
    racing_write = db().Put(options, "key", "value");
  };
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  CommitBatch unsynced;
  unsynced.Put(Family::kMeta, "unsynced", "value");
  ASSERT_EQ(store_->Commit(unsynced, /*sync=*/false), absl::OkStatus());
  files_->Fail({"sync *.log", ENOSPC});
  EXPECT_FALSE(db().Flush({}).ok());
  EXPECT_FALSE(racing_write.ok()) << "a write was acknowledged although the WAL before it is not durable";
  EXPECT_TRUE(absl::IsResourceExhausted(Commit()));
  ExpectRecovery();
}

TEST_F(RocksDbIoErrorTest, FlushIsRetriedAfterANewWalCouldNotBeCreated) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  files_->Fail({"create *.log", ENOSPC});
  EXPECT_FALSE(Flush(Family::kDeltas).ok());
  EXPECT_FALSE(Flush(Family::kDeltas).ok());
  EXPECT_TRUE(absl::IsResourceExhausted(Commit()));
  ExpectRecovery();
}

TEST_F(RocksDbIoErrorTest, FlushIsRetriedAfterAFailedCommit) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  files_->Fail({"append *.log", EDQUOT});
  EXPECT_TRUE(absl::IsResourceExhausted(Commit()));
  EXPECT_FALSE(Flush(Family::kDeltas).ok());
  EXPECT_FALSE(Flush(Family::kDeltas).ok());
  ExpectRecovery();
}

TEST_F(RocksDbIoErrorTest, EmptyCompactionOutputCannotBeWritten) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  ASSERT_TRUE(Flush().ok());
  files_->Fail({"append *.sst", ENOSPC});
  EXPECT_TRUE(Compact(Family::kDeltas).ok());
  EXPECT_EQ(Commit(), absl::OkStatus());
  ExpectRecovery();
}

TEST_F(RocksDbIoErrorTest, WalArchiveCannotBeListed) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  store_.reset();
  files_->Fail({.call = "list archive", .error = EIO, .lasting = true});
  EXPECT_EQ(Open(), absl::OkStatus());
  ExpectRecovery();
}

// After a failed sync the file is readable, so RocksDB's own verification would accept it.
TEST_F(RocksDbIoErrorTest, UnsyncedTableFailsItsFlushAndStopsCommits) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  files_->Fail({"sync *.sst", ENOSPC});
  EXPECT_TRUE(Flush().IsNoSpace());
  EXPECT_TRUE(absl::IsResourceExhausted(Commit()));
  ExpectRecovery();
}

TEST_F(RocksDbIoErrorTest, UnsyncedTableFailsItsCompactionAndCommitsContinue) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  ASSERT_TRUE(Flush().ok());
  files_->Fail({"sync *.sst", ENOSPC});
  EXPECT_TRUE(Compact(Family::kTasks).IsNoSpace());
  EXPECT_EQ(Commit(), absl::OkStatus());
  ExpectRecovery();
}

TEST_F(RocksDbIoErrorTest, EveryCallOnEveryFileMayFailInDepth) {
  for (const int error : {ENOSPC, EDQUOT, EIO}) {
    for (const bool lasting : {false, true}) {
      for (int skip = 0; !HasFailure(); ++skip) {
        SCOPED_TRACE(fmt::format("errno={} lasting={} skip={}", error, lasting, skip));
        store_.reset();
        std::filesystem::remove_all(folder_ / "db");
        acknowledged_.clear();
        files_->Clear();
        ASSERT_EQ(Open(), absl::OkStatus());
        ASSERT_EQ(Commit(), absl::OkStatus());
        files_->Fail({"*", error, lasting, skip});
        if (Open().ok()) RunWorkload();
        store_.reset();
        if (!files_->triggered()) break;
        ExpectRecovery();
      }
    }
  }
}

}  // namespace
}  // namespace penstock::broker

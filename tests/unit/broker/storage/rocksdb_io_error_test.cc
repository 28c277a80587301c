// An I/O error on a chosen file and operation never aborts the process, and loses no acknowledged commit.

#include <atomic>
#include <cerrno>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "broker/storage/disk/backup_repository.h"
#include "broker/storage/disk/io_error_guard.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "common/logging.h"
#include "fmt/format.h"
#include "gtest/gtest.h"
#include "rocksdb/db.h"
#include "rocksdb/utilities/backup_engine.h"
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
    if (opened.ok()) store_ = std::move(*opened);
    return opened.status();
  }
  rocksdb::DB& db() { return *DatabaseOf(*store_); }
  rocksdb::ColumnFamilyHandle* Handle(Family family) { return ViewOf(*store_).families[static_cast<size_t>(family)]; }
  rocksdb::Status Flush() { return db().Flush({}, ViewOf(*store_).families); }
  rocksdb::Status Flush(Family family) { return db().Flush({}, Handle(family)); }
  rocksdb::Status Compact(Family family) {
    rocksdb::CompactRangeOptions options;
    options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForce;
    return db().CompactRange(options, Handle(family), nullptr, nullptr);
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

  // Two files in level 0 that a compaction has to merge.
  void WriteOverlappingTables(Family family) {
    CommitBatch batch;
    batch.Put(family, "key", "value");
    for (int i = 0; i < 2; ++i) {
      ASSERT_EQ(store_->Commit(batch, /*sync=*/true), absl::OkStatus());
      ASSERT_TRUE(Flush(family).ok());
    }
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

// RocksDB would abort if a write that had already appended to the current WAL synced the closed one again.
TEST_F(RocksDbIoErrorTest, FailedSyncOfAClosedWalIsReportedAtTheCurrentWal) {
  const std::string path = folder_ / "db";
  std::filesystem::create_directory(path);
  int errors = 0;
  const auto guard = NewIoErrorGuard(
      env_.get(), path, [&](const rocksdb::Status&) { ++errors; }, [] { return true; });
  std::unique_ptr<rocksdb::WritableFile> closed;
  std::unique_ptr<rocksdb::WritableFile> current;
  ASSERT_TRUE(guard->NewWritableFile(path + "/1.log", &closed, {}).ok());
  ASSERT_TRUE(guard->NewWritableFile(path + "/2.log", &current, {}).ok());
  files_->Fail({"sync *.log", ENOSPC});
  EXPECT_TRUE(closed->Sync().ok());
  EXPECT_EQ(errors, 1);
  EXPECT_FALSE(current->Sync().ok());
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

// A race: without RocksDbWatch::StopRecovery, about one close in 25 hangs on a busy machine.
TEST_F(RocksDbIoErrorTest, CloseDuringRecoveryFromFailedCompactionsReturnsInDepth) {
  ASSERT_EQ(Open(), absl::OkStatus());
  for (int round = 0; round < 60; ++round) {
    ASSERT_EQ(Commit(), absl::OkStatus());
    ASSERT_TRUE(Flush().ok());
    files_->Fail({.call = "create *.sst", .error = ENOSPC, .lasting = true});
    for (int i = 0; i <= round % 4; ++i) EXPECT_FALSE(Compact(Family::kTasks).ok());
    store_.reset();
    ASSERT_NO_FATAL_FAILURE(ExpectRecovery());
  }
}

TEST_F(RocksDbIoErrorTest, UnsyncedTableFailsRecovery) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  store_.reset();
  files_->Fail({"sync *.sst", ENOSPC});
  EXPECT_EQ(Open().code(), absl::StatusCode::kResourceExhausted);
  ExpectRecovery();
}

TEST_F(RocksDbIoErrorTest, UnsyncedTableOfRangeDeletionsFailsItsFlush) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  files_->Fail({"sync *.sst", ENOSPC});
  EXPECT_TRUE(Flush(Family::kDeltas).IsNoSpace());
  ExpectRecovery();
}

TEST_F(RocksDbIoErrorTest, UnsyncedTableFailsItsCompactionWithoutParanoidFileChecks) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  ASSERT_FALSE(db().GetOptions(Handle(Family::kIndex)).paranoid_file_checks);
  ASSERT_NO_FATAL_FAILURE(WriteOverlappingTables(Family::kIndex));
  files_->Fail({"sync *.sst", EIO});
  EXPECT_TRUE(Compact(Family::kIndex).IsIOError());
  ExpectRecovery();
  EXPECT_TRUE(store_->Get(Family::kIndex, "key").ok());
}

TEST_F(RocksDbIoErrorTest, UnsyncedWalFailsItsCommit) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  files_->Fail({"sync *.log", EIO});
  EXPECT_EQ(Commit().code(), absl::StatusCode::kUnavailable);
  ExpectRecovery();
}

TEST_F(RocksDbIoErrorTest, UnsyncedWalFailsItsCommitAfterAWalSwitch) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  ASSERT_TRUE(Flush().ok());
  // The first commit to a WAL also syncs the directory, which would report the error even if the WAL did not.
  ASSERT_EQ(Commit(), absl::OkStatus());
  files_->Fail({"sync *.log", EIO});
  EXPECT_EQ(Commit().code(), absl::StatusCode::kUnavailable);
  ExpectRecovery();
}

TEST_F(RocksDbIoErrorTest, WriteStopAfterACompactionFoundNoSpaceIsAFullDisk) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  ASSERT_NO_FATAL_FAILURE(WriteOverlappingTables(Family::kIndex));
  files_->HideFreeSpace();
  files_->Fail({"append *.sst", ENOSPC});
  ASSERT_TRUE(Compact(Family::kIndex).IsNoSpace());
  ASSERT_EQ(Commit(), absl::OkStatus());
  ASSERT_TRUE(db().SetOptions(Handle(Family::kIndex), {{"level0_stop_writes_trigger", "2"}}).ok());
  const absl::Status stopped = Commit();
  EXPECT_TRUE(absl::IsResourceExhausted(stopped)) << stopped;
  ExpectRecovery();
}

TEST_F(RocksDbIoErrorTest, InaccessibleWalFailsABackup) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  const auto repository = BackupRepository::OpenFor(folder_ / "backups", "instance", 0).value();
  const auto back_up = [&] { return repository->Create(db(), {}, [](uint64_t, bool) {}).status(); };
  files_->Fail({.call = "* *.log", .error = EIO, .lasting = true});
  EXPECT_EQ(back_up().code(), absl::StatusCode::kUnavailable);
  EXPECT_TRUE(repository->List().empty());
  files_->Clear();
  EXPECT_EQ(back_up(), absl::OkStatus());
}

TEST_F(RocksDbIoErrorTest, FullBackupDiskFailsOnlyThatBackup) {
  ASSERT_EQ(Open(), absl::OkStatus());
  ASSERT_EQ(Commit(), absl::OkStatus());
  ASSERT_TRUE(Flush().ok());
  ASSERT_EQ(Commit(), absl::OkStatus());
  // BackupRepository always uses the default environment, so this drives RocksDB's engine directly.
  const auto backup_files = std::make_shared<FailingFileSystem>();
  const auto backup_env = rocksdb::NewCompositeEnv(backup_files);
  int folders = 0;
  for (const char* operation : {"create", "append", "sync"}) {
    for (const char* name : {"*.sst.tmp", "*.log", ".1.tmp"}) {  // the last is the backup's file list
      const std::string call = fmt::format("{} {}", operation, name);
      SCOPED_TRACE(call);
      const rocksdb::BackupEngineOptions options(folder_ / std::to_string(++folders), backup_env.get());
      rocksdb::BackupEngine* opened = nullptr;
      ASSERT_TRUE(rocksdb::BackupEngine::Open(options, rocksdb::Env::Default(), &opened).ok());
      const std::unique_ptr<rocksdb::BackupEngine> engine(opened);
      backup_files->Fail({.call = call, .error = ENOSPC, .lasting = true});
      EXPECT_TRUE(engine->CreateNewBackup(&db()).IsNoSpace());
      backup_files->Clear();
      rocksdb::BackupID id = 0;
      ASSERT_EQ(engine->CreateNewBackup(rocksdb::CreateBackupOptions(), &db(), &id).ToString(), "OK");
      EXPECT_TRUE(engine->VerifyBackup(id, /*verify_with_checksum=*/true).ok());
    }
  }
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

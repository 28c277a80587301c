#include "broker/storage/disk/io_error_guard.h"

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <map>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "common/logging.h"
#include "common/mutex.h"
#include "rocksdb/file_system.h"

namespace penstock::broker {
namespace {

using rocksdb::FSWritableFile;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

using FileCall = absl::FunctionRef<IOStatus()>;

// Passes each write and sync through a policy, which decides whether to make the call and what to return.
class GuardedFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  using Policy = std::function<IOStatus(FileCall)>;

  GuardedFile(std::unique_ptr<FSWritableFile> file, Policy policy)
      : FSWritableFileOwnerWrapper(std::move(file)), policy_(std::move(policy)) {}

  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options, IODebugContext* debug) override {
    return policy_([&] { return target()->Append(data, options, debug); });
  }
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options, const rocksdb::DataVerificationInfo& info,
                  IODebugContext* debug) override {
    return policy_([&] { return target()->Append(data, options, info, debug); });
  }
  IOStatus Sync(const IOOptions& options, IODebugContext* debug) override {
    return policy_([&] { return target()->Sync(options, debug); });
  }
  IOStatus Fsync(const IOOptions& options, IODebugContext* debug) override {
    return policy_([&] { return target()->Fsync(options, debug); });
  }
  IOStatus RangeSync(uint64_t offset, uint64_t bytes, const IOOptions& options, IODebugContext* debug) override {
    return policy_([&] { return target()->RangeSync(offset, bytes, options, debug); });
  }
  IOStatus Close(const IOOptions& options, IODebugContext* debug) override {
    IOStatus closed = target()->Close(options, debug);
    return closed.ok() ? closed : policy_([&] { return closed; });
  }

 private:
  const Policy policy_;
};

// Takes the place of a WAL that was not created.
class MissingWal final : public FSWritableFile {
 public:
  using FSWritableFile::Append;
  IOStatus Append(const rocksdb::Slice&, const IOOptions&, IODebugContext*) override { return IOStatus::IOError(); }
  IOStatus Sync(const IOOptions&, IODebugContext*) override { return IOStatus::IOError(); }
  IOStatus Flush(const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  IOStatus Close(const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  uint64_t GetFileSize(const IOOptions&, IODebugContext*) override { return 0; }
};

// The first error on any WAL of a database. Thread-safe.
class WalErrorLatch {
 public:
  explicit WalErrorLatch(std::function<void(const rocksdb::Status&)> on_error) : on_error_(std::move(on_error)) {}

  IOStatus error() const {
    MutexLock lock(mu_);
    return error_;
  }

  // Makes the call unless an earlier one has failed.
  IOStatus Run(FileCall call) {
    if (IOStatus earlier = error(); !earlier.ok()) return earlier;
    IOStatus status = call();
    if (status.ok()) return status;
    on_error_(status);
    MutexLock lock(mu_);
    if (error_.ok()) error_ = status;
    return status;
  }

 private:
  const std::function<void(const rocksdb::Status&)> on_error_;
  mutable Mutex mu_;
  IOStatus error_ ABSL_GUARDED_BY(mu_);
};

// Keeps one column family from being flushed ahead of a WAL that is not durable.
class GuardedDirectory final : public rocksdb::FSDirectoryWrapper {
 public:
  GuardedDirectory(std::unique_ptr<rocksdb::FSDirectory> directory, const WalErrorLatch& wal)
      : FSDirectoryWrapper(std::move(directory)), wal_(wal) {}

  IOStatus FsyncWithDirOptions(const IOOptions& options, IODebugContext* debug,
                               const rocksdb::DirFsyncOptions& sync_options) override {
    if (IOStatus error = wal_.error(); !error.ok()) return error;
    return FSDirectoryWrapper::FsyncWithDirOptions(options, debug, sync_options);
  }

 private:
  const WalErrorLatch& wal_;
};

class GuardedFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  GuardedFileSystem(const std::shared_ptr<rocksdb::FileSystem>& base, const std::string& db_path,
                    std::function<void(const rocksdb::Status&)> on_wal_error, std::function<bool()> admit_space_query)
      : FileSystemWrapper(base),
        db_path_(db_path),
        wal_(std::move(on_wal_error)),
        admit_space_query_(std::move(admit_space_query)) {}

  const char* Name() const override { return "penstock.IoErrorGuard"; }

  IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                           std::unique_ptr<FSWritableFile>* file, IODebugContext* debug) override {
    const auto create = [&] { return target()->NewWritableFile(path, options, file, debug); };
    if (!InDatabase(path)) return create();
    if (path.ends_with(".log")) return NewWal(create, file);
    if (path.ends_with(".sst")) return NewTable(path, create, file);
    return create();
  }

  // RocksDB would reserve up to 141 MiB for each output file, however small it turns out. Commits may need that space.
  rocksdb::FileOptions OptimizeForCompactionTableWrite(const rocksdb::FileOptions& options,
                                                       const rocksdb::ImmutableDBOptions& db) const override {
    rocksdb::FileOptions optimized = target()->OptimizeForCompactionTableWrite(options, db);
    optimized.allow_fallocate = false;
    return optimized;
  }

  IOStatus NewDirectory(const std::string& path, const IOOptions& options,
                        std::unique_ptr<rocksdb::FSDirectory>* directory, IODebugContext* debug) override {
    IOStatus status = target()->NewDirectory(path, options, directory, debug);
    if (status.ok()) *directory = std::make_unique<GuardedDirectory>(std::move(*directory), wal_);
    return status;
  }

  IOStatus NewRandomAccessFile(const std::string& path, const rocksdb::FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file, IODebugContext* debug) override {
    if (IOStatus error = TableError(path); !error.ok()) return error;
    return target()->NewRandomAccessFile(path, options, file, debug);
  }

  // A compaction calls this after each output that is not empty, so it stops before it starts the next one.
  IOStatus GetFileSize(const std::string& path, const IOOptions& options, uint64_t* bytes,
                       IODebugContext* debug) override {
    if (IOStatus error = TableError(path); !error.ok()) return error;
    return target()->GetFileSize(path, options, bytes, debug);
  }

  IOStatus GetFreeSpace(const std::string& path, const IOOptions& options, uint64_t* bytes,
                        IODebugContext* debug) override {
    return admit_space_query_() ? target()->GetFreeSpace(path, options, bytes, debug) : IOStatus::Aborted();
  }

  IOStatus DeleteFile(const std::string& path, const IOOptions& options, IODebugContext* debug) override {
    IOStatus status = target()->DeleteFile(path, options, debug);
    MutexLock lock(mu_);
    table_errors_.erase(path);
    return status;
  }

  IOStatus GetChildren(const std::string& path, const IOOptions& options, std::vector<std::string>* names,
                       IODebugContext* debug) override {
    IOStatus status = target()->GetChildren(path, options, names, debug);
    if (status.ok() || db_path_ / "archive" != path) return status;
    LogFor("store").warn("cannot list the WAL archive error=\"{}\"", status.ToString());
    names->clear();
    return IOStatus::OK();
  }

  IOStatus FileExists(const std::string& path, const IOOptions& options, IODebugContext* debug) override {
    IOStatus status = target()->FileExists(path, options, debug);
    if (!status.IsIOError()) return status;
    // WalManager::ReadFirstRecord reports a read error only if the WAL exists. Otherwise a backup omits the WAL.
    if (InDatabase(path) && path.ends_with(".log")) return IOStatus::OK();
    if (db_path_ / "archive" != path) return status;
    LogFor("store").warn("cannot access the WAL archive error=\"{}\"", status.ToString());
    return IOStatus::NotFound();
  }

 private:
  // A checkpoint creates files with the same names in another directory.
  bool InDatabase(const std::string& path) const { return db_path_ / std::filesystem::path(path).filename() == path; }

  // Assumes that the newest created WAL is the current WAL. If RocksDB created one in advance, errors on the current
  // WAL would be hidden and failed writes acknowledged. PinSafety (rocksdb_options.cc) rules that out.
  IOStatus NewWal(FileCall create, std::unique_ptr<FSWritableFile>* file) {
    const uint64_t generation = ++wal_generation_;
    if (IOStatus created = wal_.Run(create); !created.ok()) {
      if (generation == 1) return created;  // DB::Open handles it
      *file = std::make_unique<MissingWal>();
    }
    *file = std::make_unique<GuardedFile>(std::move(*file), [this, generation](FileCall call) {
      const IOStatus status = wal_.Run(call);
      // A sync of a closed WAL is always followed by one of the current WAL or of the directory, which then fails.
      if (status.ok() || generation != wal_generation_.load()) return IOStatus::OK();
      // Busy fails the write, but leaves the WAL's writer usable for a switch (DBImpl::IOStatusCheck).
      return IOStatus::Busy(status.ToString());
    });
    return IOStatus::OK();
  }

  IOStatus NewTable(const std::string& path, FileCall create, std::unique_ptr<FSWritableFile>* file) {
    if (IOStatus created = create(); !created.ok()) return created;
    *file = std::make_unique<GuardedFile>(std::move(*file), [this, path](FileCall call) {
      if (!TableError(path).ok()) return IOStatus::OK();
      if (IOStatus status = call(); !status.ok()) {
        MutexLock lock(mu_);
        table_errors_.emplace(path, std::move(status));
      }
      return IOStatus::OK();
    });
    return IOStatus::OK();
  }

  IOStatus TableError(const std::string& path) const {
    MutexLock lock(mu_);
    const auto found = table_errors_.find(path);
    return found == table_errors_.end() ? IOStatus::OK() : found->second;
  }

  const std::filesystem::path db_path_;
  WalErrorLatch wal_;
  const std::function<bool()> admit_space_query_;
  std::atomic<uint64_t> wal_generation_ = 0;  // of the current WAL
  mutable Mutex mu_;
  std::map<std::string, IOStatus> table_errors_ ABSL_GUARDED_BY(mu_);  // by path
};

// NewCompositeEnv alone would replace the base environment's clock.
class GuardedEnv final : public rocksdb::EnvWrapper {
 public:
  GuardedEnv(const rocksdb::Env& base, const std::shared_ptr<rocksdb::FileSystem>& files)
      : EnvWrapper(rocksdb::NewCompositeEnv(files)) {
    file_system_ = files;
    system_clock_ = base.GetSystemClock();
  }
};

}  // namespace

std::unique_ptr<rocksdb::Env> NewIoErrorGuard(rocksdb::Env* base, const std::string& db_path,
                                              std::function<void(const rocksdb::Status&)> on_wal_error,
                                              std::function<bool()> admit_space_query) {
  return std::make_unique<GuardedEnv>(
      *base, std::make_shared<GuardedFileSystem>(base->GetFileSystem(), db_path, std::move(on_wal_error),
                                                 std::move(admit_space_query)));
}

}  // namespace penstock::broker

#ifndef PENSTOCK_TESTS_UNIT_BROKER_STORAGE_FAILING_FILE_SYSTEM_H_
#define PENSTOCK_TESTS_UNIT_BROKER_STORAGE_FAILING_FILE_SYSTEM_H_

#include <fnmatch.h>

#include <atomic>
#include <cerrno>
#include <cstring>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/mutex.h"
#include "rocksdb/file_system.h"

namespace penstock::broker {

// Fails calls that are selected by operation and file name. Thread-safe.
class FailingFileSystem final : public rocksdb::FileSystemWrapper {
  using IOStatus = rocksdb::IOStatus;
  using IOOptions = rocksdb::IOOptions;
  using Debug = rocksdb::IODebugContext;

 public:
  struct Fault {
    std::string
        call;  // a glob for "OPERATION NAME"; operations: create, append, sync, close, rename, list, read, access
    int error = 0;
    bool lasting = false;  // all later matches fail too
    int skip = 0;          // matches that succeed first
  };

  FailingFileSystem() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "FailingFileSystem"; }

  void Fail(Fault fault) {
    MutexLock lock(mu_);
    fault_ = std::move(fault);
    triggered_ = false;
  }
  void Clear() { Fail({}); }
  // Keeps RocksDB from clearing a soft error in the background.
  void HideFreeSpace() { free_space_hidden_ = true; }
  bool triggered() const {
    MutexLock lock(mu_);
    return triggered_;
  }

  IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file, Debug* debug) override {
    IOStatus status = Check("create", path);
    if (status.ok()) status = target()->NewWritableFile(path, options, file, debug);
    if (status.ok()) *file = std::make_unique<File>(*this, path, std::move(*file));
    return status;
  }
  IOStatus RenameFile(const std::string& from, const std::string& to, const IOOptions& options, Debug* debug) override {
    const IOStatus status = Check("rename", to);
    return status.ok() ? target()->RenameFile(from, to, options, debug) : status;
  }
  IOStatus GetChildren(const std::string& path, const IOOptions& options, std::vector<std::string>* names,
                       Debug* debug) override {
    const IOStatus status = Check("list", path);
    return status.ok() ? target()->GetChildren(path, options, names, debug) : status;
  }
  IOStatus NewSequentialFile(const std::string& path, const rocksdb::FileOptions& options,
                             std::unique_ptr<rocksdb::FSSequentialFile>* file, Debug* debug) override {
    const IOStatus status = target()->NewSequentialFile(path, options, file, debug);
    return status.ok() ? Check("read", path) : status;
  }
  IOStatus FileExists(const std::string& path, const IOOptions& options, Debug* debug) override {
    const IOStatus status = target()->FileExists(path, options, debug);
    return status.ok() ? Check("access", path) : status;
  }
  IOStatus GetFreeSpace(const std::string& path, const IOOptions& options, uint64_t* bytes, Debug* debug) override {
    return free_space_hidden_ ? IOStatus::IOError() : target()->GetFreeSpace(path, options, bytes, debug);
  }

 private:
  class File final : public rocksdb::FSWritableFileOwnerWrapper {
   public:
    File(FailingFileSystem& files, std::string path, std::unique_ptr<rocksdb::FSWritableFile> file)
        : FSWritableFileOwnerWrapper(std::move(file)), files_(files), path_(std::move(path)) {}

    using FSWritableFileOwnerWrapper::Append;
    // A failed append writes half of its data, as on a disk that fills up.
    IOStatus Append(const rocksdb::Slice& data, const IOOptions& options, Debug* debug) override {
      IOStatus status = files_.Check("append", path_);
      if (status.ok()) return target()->Append(data, options, debug);
      target()->Append({data.data(), data.size() / 2}, options, debug).PermitUncheckedError();
      return status;
    }
    IOStatus Sync(const IOOptions&, Debug*) override { return files_.Check("sync", path_); }
    IOStatus Fsync(const IOOptions&, Debug*) override { return files_.Check("sync", path_); }
    IOStatus Close(const IOOptions& options, Debug* debug) override {
      const IOStatus status = target()->Close(options, debug);
      return status.ok() ? files_.Check("close", path_) : status;
    }

   private:
    FailingFileSystem& files_;
    const std::string path_;
  };

  IOStatus Check(const std::string& operation, const std::string& path) {
    const std::string call = operation + " " + path.substr(path.rfind('/') + 1);
    MutexLock lock(mu_);
    if (fnmatch(fault_.call.c_str(), call.c_str(), 0) != 0 || fault_.skip-- > 0) return IOStatus::OK();
    if (std::exchange(triggered_, true) && !fault_.lasting) return IOStatus::OK();
    const char* const reason = std::strerror(fault_.error);
    return fault_.error == ENOSPC ? IOStatus::NoSpace(call, reason) : IOStatus::IOError(call, reason);
  }

  std::atomic<bool> free_space_hidden_ = false;
  mutable Mutex mu_;
  Fault fault_ ABSL_GUARDED_BY(mu_);
  bool triggered_ ABSL_GUARDED_BY(mu_) = false;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_UNIT_BROKER_STORAGE_FAILING_FILE_SYSTEM_H_

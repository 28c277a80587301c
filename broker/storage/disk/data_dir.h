#ifndef PENSTOCK_BROKER_STORAGE_DISK_DATA_DIR_H_
#define PENSTOCK_BROKER_STORAGE_DISK_DATA_DIR_H_

// A broker's data folder; docs/internals/storage-format.md says what is in it.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace penstock::broker {

// The format that this version writes, in data folders and in the backups of them.
// 3: checkpoints that are stored over many commits.
// 4: attempts within a TaskRecord, TaskRecords within the history, addresses of the history as differences.
// 5: isolation bits in the type ids of lanes, leases, TaskRecords and history (broker/model/isolation.h).
// 6: steps and signals of large journals under their own keys, and the order in which steps ended.
// 7: unique keys by type and group, only the queue settings that were chosen, the family of task files, history
//    records by queue with detached values, block summaries and outlines, and task counts in lane runs.
inline constexpr uint64_t kDataFormat = 7;
inline constexpr uint64_t kOldestReadableFormat = 3;
// The oldest format whose brokers may lead after this one during a rolling upgrade. Older brokers still follow.
// Raise this with the first change that such a leader would lose or misread, as format 4 would the steps of workflows.
inline constexpr uint64_t kOldestLeaderFormat = 7;

// An open data folder. Owned by the server; keeps other brokers out for as long as it lives. Any thread may ask.
class DataDir {
 public:
  // Opens the folder, or makes a new one (mode 0700). One of an older format is raised to this version's: older brokers
  // refuse it from then on. Errors are sentences for the operator: AlreadyExists if another broker uses it,
  // FailedPrecondition if it is not a Penstock data folder or its format is unsupported, PermissionDenied,
  // InvalidArgument if it cannot be a folder, ResourceExhausted if the disk is full, DataLoss if FORMAT is damaged.
  static absl::StatusOr<std::unique_ptr<DataDir>> Open(const std::string& path);

  // For looking into the folder of a stopped broker: changes nothing in it, and keeps brokers out meanwhile. Several
  // may look at the same time. Errors as Open; FailedPrecondition if there is no data folder. `damaged_too`: FORMAT may
  // be damaged; then the folder has no instance, and format 0.
  static absl::StatusOr<std::unique_ptr<DataDir>> OpenReadOnly(const std::string& path, bool damaged_too = false);

  // Makes a new folder, and has `fill` put data into it that come from elsewhere. No broker takes it before that is
  // done; after an error what was made is removed. `instance` empty: a new one. FailedPrecondition if there is anything
  // at `path` already, other than lost+found.
  static absl::Status FillNew(const std::string& path, const std::string& instance,
                              absl::FunctionRef<absl::Status(DataDir&)> fill);

  ~DataDir();
  DataDir(const DataDir&) = delete;
  DataDir& operator=(const DataDir&) = delete;

  const std::string& path() const { return path_; }
  std::string db_path() const { return path_ + "/db"; }
  // Random, made with the folder: tells one broker's data from another's.
  const std::string& instance() const { return instance_; }
  // The newest version that opened the folder, as FORMAT says.
  uint64_t format() const { return format_; }

 private:
  DataDir(std::string path, int lock_fd) : path_(std::move(path)), lock_fd_(lock_fd) {}

  absl::Status ReadFormat();
  absl::Status WriteFormat();

  // Constant after Open.
  const std::string path_;
  const int lock_fd_;  // -1: there is nothing to lock
  std::string instance_;
  uint64_t format_ = 0;
  uint64_t min_reader_ = 0;
  std::string other_lines_;
};

struct DiskSpace {
  uint64_t free = 0;  // what this process may still use
  uint64_t total = 0;
};

// Of the file system that holds `path`.
absl::StatusOr<DiskSpace> GetDiskSpace(const std::string& path);

// The data folder of a partition from 1 on lies within that of partition 0, which is `data_dir`.
std::string FolderOfPartition(const std::string& data_dir, size_t partition);
// The partitions from 1 on that have a folder there.
std::vector<size_t> PartitionsIn(const std::string& data_dir);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_DATA_DIR_H_

#ifndef PENSTOCK_BROKER_STORAGE_DISK_BACKUP_REPOSITORY_H_
#define PENSTOCK_BROKER_STORAGE_DISK_BACKUP_REPOSITORY_H_

// A folder of backups:
//
//   BACKUPS        text, one key=value a line: format, min_reader, instance and lineage (BackupOwner)
//   CORRUPT.ID     the backup has failed verification
//   LOCK.penstock  held (flock) by whoever works with the folder
//   RESTORES       text, a line for each restore: the epoch that its broker begins above
//   UNVERIFIED     the id of a backup that is being created, or was when its broker crashed
//   manifests/     backup_manifest.h
//   rocksdb/       RocksDB's backup engine: files that several backups have in common are stored once
//   log/           copies of write-ahead logs, for restores to a moment between two backups (log_archive.h)
//
// The folder has mode 0700. Text files are written whole, synced and renamed.

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/storage/applied.h"
#include "broker/storage/disk/backup_manifest.h"

namespace rocksdb {
class BackupEngine;
class BackupEngineReadOnlyBase;
class DB;
}  // namespace rocksdb

namespace penstock::broker {

// What a backup says of itself, beside RocksDB's figures.
struct BackupNote {
  std::string version;  // of Penstock
  std::string instance;
  std::string label;  // an operator's words
  // The last commit when the backup was begun: it has this one, and maybe later ones.
  Applied applied;
  int64_t wall_time = 0;  // that of `applied`, as people read it: microseconds since 1970
  std::string name;       // of the complete backup that this is a part of; empty: none
  size_t partition = 0;
  size_t partitions = 0;  // of the cluster; 0: unknown
};

struct BackupSummary {
  uint32_t id = 0;
  absl::Time create_time;
  uint64_t bytes = 0;  // with what it has in common with others
  uint32_t files = 0;
  BackupNote note;
};

// Whose backups a folder has. Either field suffices to match.
struct BackupOwner {
  std::string instance;  // of the data directory that created the folder
  std::string lineage;   // the same for all replicas of a store, and after a restore; empty: not known

  bool Matches(const BackupOwner& other) const {
    return instance == other.instance || (!lineage.empty() && lineage == other.lineage);
  }
};

struct BackupCatalog {
  std::vector<BackupSummary> backups;  // verified ones, oldest first
  std::vector<uint32_t> damaged;
};

// Why a folder of backups cannot be used: `error` is the system's errno. Unavailable is only what may pass by itself.
absl::Status BackupFolderError(const std::string& what, int error);

// Owned by whoever works with the folder, for as long as that takes. One thread, but for Stop.
class BackupRepository {
 public:
  // Opens the folder, or makes a new one for backups of `instance`. Errors are sentences for the operator:
  // FailedPrecondition if it is no folder of backups, another broker's, or a newer Penstock's; Unavailable if somebody
  // works with it just now, or it cannot be used.
  static absl::StatusOr<std::unique_ptr<BackupRepository>> OpenFor(const std::string& path, const std::string& instance,
                                                                   uint64_t bytes_per_second,
                                                                   const std::string& lineage = "");
  // Opens any broker's folder, also on read-only storage. Backups cannot be created or deleted through the result.
  static absl::StatusOr<std::unique_ptr<BackupRepository>> OpenExisting(const std::string& path);
  ~BackupRepository();

  // These take no lock and write nothing, so they disturb nobody who shares the folder.
  // Absent: the folder is missing or empty. Errors as OpenFor.
  static absl::StatusOr<std::optional<BackupOwner>> ReadOwner(const std::string& path);
  static absl::Status CheckOwner(const std::string& path, const BackupOwner& found, const BackupOwner& self);
  static absl::StatusOr<BackupCatalog> ReadCatalog(const std::string& path);
  // Changes whenever the catalog does, and is much cheaper to read.
  static std::string CatalogVersion(const std::string& path);
  // Whether the backup has failed a verification, and passed none since.
  static bool IsMarkedCorrupt(const std::string& path, uint32_t id);

  const std::string& path() const { return path_; }
  bool writable() const { return writable_; }
  std::string log_path() const { return path_ + "/log"; }

  // In the order of their ids, which is that of their making.
  std::vector<BackupSummary> List() const;
  // Backups whose list of files cannot be read: they are not in List.
  std::vector<uint32_t> Damaged() const;
  // NotFound.
  absl::StatusOr<BackupSummary> Get(uint32_t id) const;
  absl::StatusOr<BackupManifest::Part> Describe(uint32_t id) const;

  // Copies the running database `db`: a state that it had at one moment after the call began. Commits go on meanwhile.
  // Every file is synced, then read again and compared with its checksum; a backup that fails this is deleted
  // (DataLoss). `progress` is called now and then with the bytes copied so far. Cancelled after Stop.
  absl::StatusOr<BackupSummary> Create(rocksdb::DB& db, const BackupNote& note,
                                       const std::function<void(uint64_t copied, bool verifying)>& progress);
  // Reads all files of a backup and checks their checksums, also the internal ones. NotFound, DataLoss; Cancelled after
  // Stop.
  absl::Status Verify(uint32_t id);
  // Also deletes a damaged backup.
  absl::Status Delete(uint32_t id);
  // Copies a backup into the folder `db_path`, which is new, and syncs it.
  absl::Status Restore(uint32_t id, const std::string& db_path);

  // The epochs noted by earlier restores, ascending.
  std::vector<uint64_t> RestoreEpochs() const;
  // Notes that a restored broker begins above `epoch`. REQUIRES: writable().
  absl::Status NoteRestore(uint32_t id, uint64_t epoch, const std::string& data_dir);

  // Ends a Create or Verify that is under way. Any thread.
  void Stop();

 private:
  BackupRepository(std::string path, int lock_fd, uint64_t bytes_per_second);

  static absl::StatusOr<std::unique_ptr<BackupRepository>> Open(const std::string& path, uint64_t bytes_per_second);
  absl::Status OpenEngine(bool read_only);
  absl::Status VerifyFiles(uint32_t id, bool with_content);
  // Verifies the backup in UNVERIFIED, and deletes it if it is corrupt.
  absl::Status SettleUnverified();
  absl::Status ClearUnverified();
  absl::Status VerifyFile(const std::string& name, uint32_t crc) const;

  const std::string path_;
  const int lock_fd_;
  const uint64_t bytes_per_second_;
  bool writable_ = true;
  std::unique_ptr<rocksdb::BackupEngineReadOnlyBase> engine_;  // constant after OpenEngine
  rocksdb::BackupEngine* writer_ = nullptr;                    // engine_, unless that is read-only
  uint32_t highest_id_ = 0;                                    // the engine gives the next backup the following id
  std::atomic<bool> stopped_ = false;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_BACKUP_REPOSITORY_H_

#include "broker/cluster/cluster_folder.h"

#include <sys/stat.h>

#include <array>
#include <filesystem>
#include <optional>
#include <system_error>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/time/time.h"
#include "broker/cluster/wire.h"
#include "broker/storage/disk/retained_logs.h"
#include "broker/storage/disk/storage_files.h"
#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"
#include "rocksdb/env.h"

namespace penstock::broker {
namespace {

namespace fs = std::filesystem;

absl::Status Judged(const std::error_code& error, const std::string& path) {
  if (!error) return absl::OkStatus();
  const std::string text = fmt::format("cannot change {}: {}", path, error.message());
  return error == std::errc::no_space_on_device ? absl::ResourceExhaustedError(text) : absl::InternalError(text);
}

absl::Status MakeFolders(const std::string& path) {
  std::error_code error;
  fs::create_directories(path, error);
  return Judged(error, path);
}

absl::Status RemoveAll(const std::string& path) {
  std::error_code error;
  fs::remove_all(path, error);
  return Judged(error, path);
}

absl::Status RenameSynced(const std::string& from, const std::string& to) {
  std::error_code error;
  fs::rename(from, to, error);
  RETURN_IF_ERROR(Judged(error, from));
  RETURN_IF_ERROR(SyncFolder(fs::path(from).parent_path()));
  return SyncFolder(fs::path(to).parent_path());
}

absl::Status RenameIfPresent(const std::string& from, const std::string& to) {
  ASSIGN_OR_RETURN(const bool exists, FileExists(from));
  return exists ? RenameSynced(from, to) : absl::OkStatus();
}

// Empty or incomplete if the directory cannot be read.
std::vector<fs::path> FilesIn(const std::string& directory) {
  std::vector<fs::path> files;
  std::error_code error;
  for (fs::directory_iterator it(directory, error), end; !error && it != end; it.increment(error)) {
    files.push_back(it->path());
  }
  return files;
}

uint64_t BytesOfFiles(const std::vector<fs::path>& files) {
  uint64_t bytes = 0;
  for (const fs::path& file : files) {
    struct stat found = {};
    if (stat(file.c_str(), &found) == 0 && S_ISREG(found.st_mode)) bytes += static_cast<uint64_t>(found.st_size);
  }
  return bytes;
}

constexpr std::array kReplacements = {ClusterFolder::Replacement::kCatchUp, ClusterFolder::Replacement::kRepair,
                                      ClusterFolder::Replacement::kReset};

}  // namespace

absl::StatusOr<bool> ClusterFolder::Exists() const { return FileExists(path_); }

absl::Status ClusterFolder::Prepare() const {
  RETURN_IF_ERROR(RemoveAll(incoming_path()));
  RETURN_IF_ERROR(RemoveAll(outgoing_path()));
  ASSIGN_OR_RETURN(const bool is_discarded, FileExists(discarded_path()));
  if (is_discarded) RETURN_IF_ERROR(FinishDiscard());
  for (const Replacement replacement : kReplacements) {
    ASSIGN_OR_RETURN(const bool has_copy, FileExists(CopyPath(replacement)));
    if (has_copy) RETURN_IF_ERROR(InstallCopy(replacement));
  }
  RETURN_IF_ERROR(MakeFolders(log_path()));
  RETURN_IF_ERROR(MakeFolders(outgoing_path()));
  RETURN_IF_ERROR(SyncFolder(path_));
  return SyncFolder(fs::path(path_).parent_path());
}

absl::Status ClusterFolder::Remove() const {
  RETURN_IF_ERROR(RemoveAll(path_));
  return SyncFolder(fs::path(path_).parent_path());
}

absl::StatusOr<bool> ClusterFolder::HasRecordFile() const { return FileExists(path_ + "/RECORD"); }

absl::StatusOr<ClusterRecord> ClusterFolder::ReadRecord() const {
  const std::string path = path_ + "/RECORD";
  ASSIGN_OR_RETURN(const bool exists, FileExists(path));
  if (!exists) return ClusterRecord();
  ASSIGN_OR_RETURN(const std::string bytes, ReadWholeFile(path));
  // Without it the broker joins like a restored backup, and overwrites nothing.
  return DecodeRecord(bytes).value_or(ClusterRecord());
}

absl::Status ClusterFolder::WriteRecord(const ClusterRecord& record) const {
  return ReplaceFile(rocksdb::Env::Default(), path_, "RECORD", EncodeRecordWithChecksum(record));
}

absl::StatusOr<uint64_t> ClusterFolder::ReadEtcdId() const {
  ASSIGN_OR_RETURN(const bool exists, FileExists(path_ + "/ETCD"));
  if (!exists) return 0;
  ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(path_ + "/ETCD"));
  uint64_t id = 0;
  return absl::SimpleAtoi(text, &id) ? id : 0;
}

absl::Status ClusterFolder::WriteEtcdId(uint64_t id) const {
  return ReplaceFile(rocksdb::Env::Default(), path_, "ETCD", fmt::format("{}\n", id));
}

absl::Status ClusterFolder::BeginCopy() const {
  RETURN_IF_ERROR(RemoveAll(incoming_path()));
  return MakeFolders(incoming_path());
}

absl::Status ClusterFolder::CompleteCopy(Replacement replacement) const {
  RETURN_IF_ERROR(SyncFolder(incoming_path()));
  return RenameSynced(incoming_path(), CopyPath(replacement));
}

absl::Status ClusterFolder::ReplaceByEmptyStore(Replacement replacement) const {
  RETURN_IF_ERROR(MakeFolders(CopyPath(replacement)));
  return SyncFolder(path_);
}

absl::Status ClusterFolder::DiscardStore() const {
  LogFor("cluster").warn("discarding the store to make room for a copy path={}", db_path_);
  return RenameSynced(log_path(), discarded_path());
}

absl::Status ClusterFolder::FinishDiscard() const {
  // Retaining the write-ahead logs needs some space.
  for (const fs::path& file : FilesIn(discarded_path())) RETURN_IF_ERROR(RemoveAll(file));
  for (const fs::path& file : FilesIn(db_path_)) {
    if (file.extension() == ".sst") RETURN_IF_ERROR(RemoveAll(file));
  }
  RETURN_IF_ERROR(RetainLogs(db_path_));
  for (const std::string& path : {db_path_, path_ + "/CORRUPT"}) RETURN_IF_ERROR(RemoveAll(path));
  RETURN_IF_ERROR(SyncFolder(fs::path(path_).parent_path()));
  RETURN_IF_ERROR(RemoveAll(discarded_path()));
  return SyncFolder(path_);
}

uint64_t ClusterFolder::StoreBytes() const { return BytesOfFiles(FilesIn(db_path_)); }

uint64_t ClusterFolder::DiscardableBytes() const {
  std::vector<fs::path> store = FilesIn(db_path_);
  std::erase_if(store, [](const fs::path& file) { return file.extension() == ".log"; });
  return BytesOfFiles(store) + BytesOfFiles(FilesIn(log_path()));
}

std::string ClusterFolder::CopyPath(Replacement replacement) const {
  constexpr std::array kNames = {"/complete", "/repaired", "/reset"};
  return path_ + kNames.at(static_cast<size_t>(replacement));
}

absl::StatusOr<bool> ClusterFolder::HasCompleteCopy() const {
  for (const Replacement replacement : kReplacements) {
    ASSIGN_OR_RETURN(const bool exists, FileExists(CopyPath(replacement)));
    if (exists) return true;
  }
  return FileExists(discarded_path());
}

absl::Status ClusterFolder::InstallCopy(Replacement replacement) const {
  RETURN_IF_ERROR(RetainLogs(db_path_));
  if (replacement == Replacement::kCatchUp) {
    for (const std::string& path : {db_path_, log_path(), path_ + "/CORRUPT"}) RETURN_IF_ERROR(RemoveAll(path));
  } else {
    ASSIGN_OR_RETURN(const bool has_store, FileExists(db_path_));
    if (has_store) RETURN_IF_ERROR(RemoveAll(quarantine_path()));
    RETURN_IF_ERROR(MakeFolders(quarantine_path()));
    RETURN_IF_ERROR(RenameIfPresent(db_path_, quarantine_path() + "/db"));
    RETURN_IF_ERROR(RenameIfPresent(path_ + "/CORRUPT", quarantine_path() + "/CORRUPT"));
    if (replacement == Replacement::kReset) RETURN_IF_ERROR(RenameIfPresent(log_path(), quarantine_path() + "/log"));
  }
  return RenameSynced(CopyPath(replacement), db_path_);
}

absl::Status ClusterFolder::MarkCorrupt(const std::string& cause) const {
  return ReplaceFile(rocksdb::Env::Default(), path_, "CORRUPT", cause);
}

absl::StatusOr<std::optional<std::string>> ClusterFolder::ReadCorruptMark() const {
  ASSIGN_OR_RETURN(const bool exists, FileExists(path_ + "/CORRUPT"));
  if (!exists) return std::optional<std::string>();
  ASSIGN_OR_RETURN(std::string cause, ReadWholeFile(path_ + "/CORRUPT"));
  return std::optional(std::move(cause));
}

std::string ClusterFolder::QuarantineNotice() const {
  struct stat found = {};
  if (stat(quarantine_path().c_str(), &found) != 0) return "";
  const bool was_reset = FileExists(quarantine_path() + "/log").value_or(false);
  return fmt::format("{} at {}. The old files are in {}; {}delete them to clear this notice",
                     was_reset ? "its diverged store was replaced" : "its corrupt store was repaired",
                     absl::FormatTime(absl::RFC3339_sec, absl::FromTimeT(found.st_mtime), absl::UTCTimeZone()),
                     quarantine_path(), was_reset ? "once you no longer need their tasks, " : "check the disk, then ");
}

absl::Status ClusterFolder::FreeQuarantine() const {
  ASSIGN_OR_RETURN(const bool exists, FileExists(quarantine_path()));
  ASSIGN_OR_RETURN(const bool has_diverged, FileExists(quarantine_path() + "/log"));
  if (!exists || has_diverged) return absl::OkStatus();
  LogFor("cluster").warn("deleting the quarantined store to free space path={}", quarantine_path());
  return RemoveAll(quarantine_path());
}

}  // namespace penstock::broker

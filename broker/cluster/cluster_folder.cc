#include "broker/cluster/cluster_folder.h"

#include <filesystem>
#include <optional>
#include <system_error>

#include "broker/cluster/wire.h"
#include "broker/storage/disk/retained_logs.h"
#include "broker/storage/disk/storage_files.h"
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

}  // namespace

absl::StatusOr<bool> ClusterFolder::Exists() const { return FileExists(path_); }

absl::Status ClusterFolder::Prepare() const {
  RETURN_IF_ERROR(RemoveAll(incoming_path()));
  RETURN_IF_ERROR(RemoveAll(outgoing_path()));
  ASSIGN_OR_RETURN(const bool has_copy, FileExists(path_ + "/complete"));
  if (has_copy) {
    RETURN_IF_ERROR(RetainLogs(db_path_));
    RETURN_IF_ERROR(RemoveAll(db_path_));
    RETURN_IF_ERROR(RemoveAll(log_path()));
    RETURN_IF_ERROR(RenameSynced(path_ + "/complete", db_path_));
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

absl::StatusOr<ClusterRecord> ClusterFolder::ReadRecord() const {
  const std::string path = path_ + "/RECORD";
  ASSIGN_OR_RETURN(const bool exists, FileExists(path));
  if (!exists) return ClusterRecord();
  ASSIGN_OR_RETURN(const std::string bytes, ReadWholeFile(path));
  // Without it the broker joins like a restored backup, and overwrites nothing.
  return DecodeRecord(bytes).value_or(ClusterRecord());
}

absl::Status ClusterFolder::WriteRecord(const ClusterRecord& record) const {
  return ReplaceFile(rocksdb::Env::Default(), path_, "RECORD", EncodeRecord(record));
}

absl::Status ClusterFolder::BeginCopy() const {
  RETURN_IF_ERROR(RemoveAll(incoming_path()));
  return MakeFolders(incoming_path());
}

absl::Status ClusterFolder::CompleteCopy() const {
  RETURN_IF_ERROR(SyncFolder(incoming_path()));
  return RenameSynced(incoming_path(), path_ + "/complete");
}

}  // namespace penstock::broker

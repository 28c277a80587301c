#include "broker/storage/disk/backup_content.h"

#include <algorithm>
#include <string_view>

#include "broker/storage/disk/rocksdb_options.h"
#include "broker/storage/disk/storage_files.h"
#include "broker/storage/disk/wal_commits.h"
#include "broker/storage/disk/wal_scan.h"
#include "common/status.h"
#include "fmt/format.h"
#include "rocksdb/sst_file_reader.h"

namespace penstock::broker {
namespace {

uint64_t LastCommitIn(std::string_view log) {
  uint64_t last = 0;
  ForEachLoggedCommit(log, [&](const LoggedCommit& commit) {
    last = commit.applied->sequence;
    return true;
  });
  return last;
}

absl::Status CorruptInStore(const std::string& name, const std::string& detail) {
  return absl::DataLossError(fmt::format("file {} was copied from a corrupt store ({})", name, detail));
}

}  // namespace

absl::Status BackupContentCheck::Add(const std::string& name) {
  const std::string path = fmt::format("{}/{}", directory_, name);
  if (name.ends_with(".sst")) {
    const rocksdb::Options options;
    rocksdb::SstFileReader reader(options);
    rocksdb::Status status = reader.Open(path);
    if (status.ok()) status = reader.VerifyChecksum();
    return status.ok() || status.IsIOError() ? ToStatus(status) : CorruptInStore(name, status.ToString());
  }
  const bool is_log = name.ends_with(".log");
  if (!is_log && name.find("MANIFEST-") == std::string::npos) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::string content, ReadWholeFile(path));
  const uint64_t intact = IntactLogBytes(content);
  absl::Status damage =
      intact == content.size() ? absl::OkStatus() : CorruptInStore(name, fmt::format("at byte {}", intact));
  if (!is_log) return damage;
  if (log_damage_.ok()) {
    last_intact_ = std::max(last_intact_, LastCommitIn(std::string_view(content).substr(0, intact)));
    log_damage_ = damage;
  }
  // The active log may have been copied in the middle of a write, but only after the backup began.
  if (log_damage_.ok()) return absl::OkStatus();
  const bool loses_commits = LastCommitIn(content) > last_intact_ || (last_intact_ != 0 && last_intact_ < sequence_);
  return loses_commits ? log_damage_ : absl::OkStatus();
}

}  // namespace penstock::broker

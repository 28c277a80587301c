#ifndef PENSTOCK_BROKER_STORAGE_DISK_BACKUP_CONTENT_H_
#define PENSTOCK_BROKER_STORAGE_DISK_BACKUP_CONTENT_H_

#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/status.h"

namespace penstock::broker {

// Verifies the checksums inside a backup's files. The backup's own checksums are computed while copying, so they do not
// reveal corruption that the store already had.
class BackupContentCheck {
 public:
  // `sequence`: the last commit that the backup must contain.
  BackupContentCheck(std::string directory, uint64_t sequence)
      : directory_(std::move(directory)), sequence_(sequence) {}

  // DataLoss if the file is corrupt. REQUIRES: write-ahead logs are added oldest first.
  absl::Status Add(const std::string& name);

 private:
  const std::string directory_;
  const uint64_t sequence_;
  absl::Status log_damage_;   // the first unreadable part of the logs
  uint64_t last_intact_ = 0;  // the last commit before it
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_BACKUP_CONTENT_H_

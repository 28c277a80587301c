#ifndef PENSTOCK_BROKER_BACKUP_RETENTION_H_
#define PENSTOCK_BROKER_BACKUP_RETENTION_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/storage/disk/backup_repository.h"

namespace penstock::broker::backup {

// What a backup of one partition counts for in a rotation. Brokers exchange these numbers.
enum class Worth : uint8_t {
  kComplete,
  kSeparate,    // created without a manifest
  kSpare,       // corrupt or abandoned; kept only while there are too few others
  kUnfinished,  // its manifest is missing; never displaces another backup
};

// The indexes of the backups to delete so that `keep` remain. Both lists are oldest first. The newest complete backup
// always remains, because separate backups of one partition cannot replace it.
std::vector<size_t> SelectExpired(const std::vector<Worth>& backups, uint32_t keep);

// `repository` and `backups` belong to `partition`, and `set` is the path of the corresponding set of partition 0.

absl::StatusOr<std::vector<Worth>> ClassifyParts(const std::string& set, size_t partition,
                                                 const std::vector<BackupSummary>& backups);

// Deletes the manifest that lists the backup, and then the backup.
absl::Status DeletePart(const std::string& set, size_t partition, BackupRepository& repository, uint32_t id);

// Deletes the expired backups, and returns their number.
absl::StatusOr<uint64_t> PruneParts(const std::string& set, size_t partition, BackupRepository& repository,
                                    uint32_t keep);

// Deletes the archived logs that no backup in `repository` needs.
absl::Status PruneLogs(const BackupRepository& repository);

}  // namespace penstock::broker::backup

#endif  // PENSTOCK_BROKER_BACKUP_RETENTION_H_

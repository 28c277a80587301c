#ifndef PENSTOCK_BROKER_BACKUP_RETENTION_H_
#define PENSTOCK_BROKER_BACKUP_RETENTION_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "broker/storage/disk/backup_repository.h"

namespace penstock::broker::backup {

// `repository` belongs to `partition`, and `set` is the path of the corresponding backup set of partition 0.

// Deletes the manifest that lists the backup, and then the backup.
absl::Status DeletePart(const std::string& set, size_t partition, BackupRepository& repository, uint32_t id);

// Deletes all but the newest `keep` backups, and returns how many it deleted. Parts without a manifest do not count,
// so that interrupted backups never displace a complete one.
absl::StatusOr<uint64_t> PruneParts(const std::string& set, size_t partition, BackupRepository& repository,
                                    uint32_t keep);

}  // namespace penstock::broker::backup

#endif  // PENSTOCK_BROKER_BACKUP_RETENTION_H_

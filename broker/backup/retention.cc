#include "broker/backup/retention.h"

#include <algorithm>
#include <set>
#include <vector>

#include "common/status.h"

namespace penstock::broker::backup {

absl::Status DeletePart(const std::string& set, size_t partition, BackupRepository& repository, uint32_t id) {
  RETURN_IF_ERROR(DropBackupManifest(set, partition, id));
  return repository.Delete(id);
}

absl::StatusOr<uint64_t> PruneParts(const std::string& set, size_t partition, BackupRepository& repository,
                                    uint32_t keep) {
  std::set<std::string> complete;
  std::string newest_complete;
  ASSIGN_OR_RETURN(const std::vector<uint32_t> manifests, ListBackupManifests(set));
  for (const uint32_t id : manifests) {
    const absl::StatusOr<BackupManifest> manifest = ReadBackupManifest(set, id);
    if (absl::IsDataLoss(manifest.status())) continue;
    RETURN_IF_ERROR(manifest.status());
    complete.insert(manifest->name);
    newest_complete = manifest->name;
  }
  std::vector<BackupSummary> backups = repository.List();
  std::reverse(backups.begin(), backups.end());
  uint32_t kept = 0;
  uint64_t deleted = 0;
  for (const BackupSummary& backup : backups) {
    if (kept == keep) {
      // Separate backups of one partition cannot replace it.
      if (!newest_complete.empty() && backup.note.name == newest_complete) continue;
      RETURN_IF_ERROR(DeletePart(set, partition, repository, backup.id));
      ++deleted;
    } else if (backup.note.name.empty() || complete.contains(backup.note.name)) {
      ++kept;
    }
  }
  return deleted;
}

}  // namespace penstock::broker::backup

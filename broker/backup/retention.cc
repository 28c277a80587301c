#include "broker/backup/retention.h"

#include <algorithm>
#include <set>
#include <utility>

#include "broker/storage/disk/backup_history.h"
#include "broker/storage/disk/log_archive.h"
#include "common/status.h"

namespace penstock::broker::backup {

std::vector<size_t> SelectExpired(const std::vector<Worth>& backups, uint32_t keep) {
  std::set<size_t> kept;
  for (const bool spare : {false, true}) {
    for (size_t i = backups.size(); i-- > 0 && kept.size() < keep;) {
      if (backups[i] != Worth::kUnfinished && (backups[i] == Worth::kSpare) == spare) kept.insert(i);
    }
  }
  if (keep == 0 || kept.size() < keep) return {};
  const auto newest_complete = std::ranges::find_last(backups, Worth::kComplete).begin();
  std::vector<size_t> expired;
  for (size_t i = 0; i < backups.size(); ++i) {
    if (kept.contains(i) || std::next(backups.begin(), static_cast<ptrdiff_t>(i)) == newest_complete) continue;
    if (backups[i] != Worth::kUnfinished || i < *kept.begin()) expired.push_back(i);
  }
  return expired;
}

absl::StatusOr<std::vector<Worth>> ClassifyParts(const std::string& set, size_t partition,
                                                 const std::vector<BackupSummary>& backups) {
  std::set<std::string> complete;
  ASSIGN_OR_RETURN(const std::vector<uint32_t> manifests, ListBackupManifests(set));
  for (const uint32_t id : manifests) {
    const absl::StatusOr<BackupManifest> manifest = ReadBackupManifest(set, id);
    if (absl::IsDataLoss(manifest.status())) continue;
    RETURN_IF_ERROR(manifest.status());
    complete.insert(manifest->name);
  }
  const std::string path = SetOfPartition(set, partition);
  ASSIGN_OR_RETURN(const std::vector<HistoryFork> forks, ReadForks(path));
  const BackupHistory history(forks);
  std::vector<Worth> worths;
  for (const BackupSummary& backup : backups) {
    const std::string& name = backup.note.name;
    if (!name.empty() && !complete.contains(name)) {
      worths.push_back(Worth::kUnfinished);
    } else if (!history.Contains(backup.note.applied) || IsDiscarded(backup, backups, forks) ||
               BackupRepository::IsMarkedCorrupt(path, backup.id)) {
      worths.push_back(Worth::kSpare);
    } else {
      worths.push_back(name.empty() ? Worth::kSeparate : Worth::kComplete);
    }
  }
  return worths;
}

absl::Status DeletePart(const std::string& set, size_t partition, BackupRepository& repository, uint32_t id) {
  RETURN_IF_ERROR(DropBackupManifest(set, partition, id));
  return repository.Delete(id);
}

absl::StatusOr<uint64_t> PruneParts(const std::string& set, size_t partition, BackupRepository& repository,
                                    uint32_t keep) {
  const std::vector<BackupSummary> backups = repository.List();
  ASSIGN_OR_RETURN(const std::vector<Worth> worths, ClassifyParts(set, partition, backups));
  const std::vector<size_t> expired = SelectExpired(worths, keep);
  for (const size_t index : expired) RETURN_IF_ERROR(DeletePart(set, partition, repository, backups[index].id));
  return expired.size();
}

absl::Status PruneLogs(const BackupRepository& repository) {
  ASSIGN_OR_RETURN(std::vector<HistoryFork> forks, ReadForks(repository.path()));
  const std::vector<BackupSummary> backups = repository.List();
  uint64_t last_epoch = UINT64_MAX;
  // A replay never continues into the logs of a later restore, so those need a backup of their own.
  for (const uint64_t epoch : repository.RestoreEpochs()) {
    const auto is_later = [epoch](const BackupSummary& backup) { return backup.note.applied.epoch >= epoch; };
    if (std::ranges::any_of(backups, is_later)) continue;
    forks.push_back({epoch, 0, 0});
    last_epoch = std::min(last_epoch, epoch - 1);
  }
  BackupHistory needed(std::move(forks), last_epoch);
  uint64_t oldest = UINT64_MAX;
  for (const BackupSummary& backup : backups) {
    oldest = std::min(oldest, backup.note.applied.sequence);
    // The logs of an abandoned history stay as long as its backups.
    if (!needed.Contains(backup.note.applied)) needed = BackupHistory();
  }
  return DropLogs(repository.log_path(), oldest, needed);
}

}  // namespace penstock::broker::backup

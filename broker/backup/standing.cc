#include "broker/backup/standing.h"

#include <algorithm>

#include "broker/core/state/epochs.h"
#include "common/clock.h"
#include "common/status.h"

namespace penstock::broker::backup {

bool HasRecovered(uint64_t earlier_epoch, uint64_t epoch, Time numbers_begin) {
  return epoch >= std::max(earlier_epoch, EpochOfClock(ToMicros(WallNow()), numbers_begin)) + kRestoreLeap / 2;
}

Standing LiveData::StandingOf(const Applied& backup, const BackupHistory& history) const {
  // A replica may be catching up, but a standalone broker that is behind its backup runs on an older copy of its data.
  if (commit.epoch == 0 || (in_cluster && backup.epoch > commit.epoch)) return Standing::kSuperseded;
  const bool is_ahead = !in_cluster && (backup.epoch > commit.epoch || backup.sequence > commit.sequence);
  if (is_ahead || !history.Contains(backup)) return Standing::kAbandoned;
  return HasRecovered(backup.epoch, commit.epoch, numbers_begin) ? Standing::kSuperseded : Standing::kCurrent;
}

absl::Status LiveData::RecordForks(const std::string& set, const std::vector<BackupSummary>& backups) const {
  ASSIGN_OR_RETURN(const std::vector<HistoryFork> restores, ReadForks(data_dir));
  for (const HistoryFork& fork : restores) {
    // In a cluster, restored data is not in use until the cluster is resumed with it.
    if (commit.epoch >= fork.epoch + (in_cluster ? 1 : 0)) RETURN_IF_ERROR(WriteFork(set, fork));
  }
  for (const HistoryFork& start : epoch_starts) {
    const BackupHistory history({start});
    const auto is_kept = [&](const BackupSummary& backup) { return history.Contains(backup.note.applied); };
    if (!std::ranges::all_of(backups, is_kept)) RETURN_IF_ERROR(WriteFork(set, start));
  }
  // This data is still in use, so a recovery from it was a test, unless the newest backup continues that recovery.
  // A replica cannot tell, because it may be catching up.
  if (in_cluster || backups.empty() || backups.back().note.applied.epoch > commit.epoch) return absl::OkStatus();
  return DropForksAfter(set, commit.epoch);
}

}  // namespace penstock::broker::backup

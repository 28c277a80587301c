#ifndef PENSTOCK_BROKER_BACKUP_STANDING_H_
#define PENSTOCK_BROKER_BACKUP_STANDING_H_

// How a backup relates to the data that a broker has now.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "broker/model/types.h"
#include "broker/storage/disk/backup_history.h"
#include "broker/storage/disk/backup_repository.h"

namespace penstock::broker::backup {

// From best to worst.
enum class Standing : uint8_t {
  kCurrent,
  kSuperseded,  // it predates a recovery, or the replica cannot tell yet; it does not count for backup.every
  kAbandoned,   // it has commits that the data no longer has, so it does not count at all
};

// Whether a restore, a repair, a rebuild or leaving a cluster lies between two epochs. Each of them raises the epoch
// far above the clock, which catches up after weeks.
bool HasRecovered(uint64_t earlier_epoch, uint64_t epoch, Time numbers_begin);

// This broker's replica of a partition.
struct LiveData {
  std::string data_dir;
  bool in_cluster = false;
  Time numbers_begin = 0;
  Applied commit;                         // the last one; epoch 0: none, or not known
  std::vector<HistoryFork> epoch_starts;  // in a cluster: its last changes of leader

  // `history` is that of `commit`.
  Standing StandingOf(const Applied& backup, const BackupHistory& history) const;
  // Records the forks of this data's history in a set with these backups, where restores and rotations find them.
  absl::Status RecordForks(const std::string& set, const std::vector<BackupSummary>& backups) const;
};

}  // namespace penstock::broker::backup

#endif  // PENSTOCK_BROKER_BACKUP_STANDING_H_

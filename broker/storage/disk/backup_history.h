#ifndef PENSTOCK_BROKER_STORAGE_DISK_BACKUP_HISTORY_H_
#define PENSTOCK_BROKER_STORAGE_DISK_BACKUP_HISTORY_H_

// A recovery to an earlier commit forks the history of a store. The commits after the fork are abandoned, and their
// numbers are used again. The file FORK.EPOCH records a fork: in the restored data directory, and in the backup sets of
// the brokers that run on its history. penstock-offsite reads these files too.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/storage/applied.h"
#include "broker/storage/disk/backup_repository.h"

namespace penstock::broker {

struct HistoryFork {
  uint64_t epoch = 0;  // the commits of the new history have at least this epoch
  // The last commit that it inherits.
  uint64_t parent_epoch = 0;
  uint64_t sequence = 0;
};

class BackupHistory {
 public:
  // Contains every commit.
  BackupHistory() = default;
  // The history that has the commits of `epoch`; by default, the latest.
  explicit BackupHistory(std::vector<HistoryFork> forks, uint64_t epoch = UINT64_MAX);

  // The highest sequence number that a commit of `epoch` can have in this history.
  uint64_t LastOf(uint64_t epoch) const;
  bool Contains(const Applied& commit) const { return commit.sequence <= LastOf(commit.epoch); }
  // The commit to which the latest recovery went back; 0: there was none.
  uint64_t recovered_sequence() const { return forks_.empty() ? 0 : forks_.front().sequence; }

 private:
  std::vector<HistoryFork> forks_;  // latest first
  uint64_t last_epoch_ = UINT64_MAX;
};

// `directory` is a backup set or a data directory. It has no forks if it does not exist.
absl::StatusOr<std::vector<HistoryFork>> ReadForks(const std::string& directory);
// Does nothing if the fork is recorded already.
absl::Status WriteFork(const std::string& directory, const HistoryFork& fork);
absl::Status DropForksAfter(const std::string& directory, uint64_t epoch);

// The name of the last complete backup that a broker has found abandoned; empty: none.
std::string ReadAbandonedMark(const std::string& set);

// Whether `backup` belongs to a recovery that was discarded by a return to the data from before it. A later backup of
// the set then has a lower epoch, and DropForksAfter has removed the fork between the two.
bool IsDiscarded(const BackupSummary& backup, const std::vector<BackupSummary>& set,
                 const std::vector<HistoryFork>& forks);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_BACKUP_HISTORY_H_

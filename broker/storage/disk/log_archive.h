#ifndef PENSTOCK_BROKER_STORAGE_DISK_LOG_ARCHIVE_H_
#define PENSTOCK_BROKER_STORAGE_DISK_LOG_ARCHIVE_H_

// Copies of write-ahead logs beside backups, and their replay: a restore to a moment between two backups.
//
// Why this is safe: what is replayed are our own commits, and each is taken only if it is the one that follows: its
// number is the next, and its hash is that of its own operations chained to the hash of the state that it comes to
// (applied.h). A log that is missing, cut short or damaged ends the replay; it cannot bend it.
//
//   <epoch>-<first commit>-<last commit>-<RocksDB's number>.log       numbers with 20 digits

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/storage/applied.h"
#include "broker/storage/disk/backup_history.h"
#include "broker/storage/store.h"

namespace penstock::broker {

// Copies the logs of the database in `db_path`, whether live, archived or retained from a replaced store, to
// `log_path`, as far as they are not there yet. May run while commits go on: of a log in use, what is whole is copied.
// Returns how many files were copied.
absl::StatusOr<uint64_t> CopyLogs(const std::string& db_path, const std::string& log_path);

// Deletes the copies that have no commit of `history` after `oldest`. UINT64_MAX: all.
absl::Status DropLogs(const std::string& log_path, uint64_t oldest, const BackupHistory& history = {});

// The last commit in RocksDB's own logs in `db_path`; sequence 0: there is none.
absl::StatusOr<Applied> LastLoggedCommit(const std::string& db_path);

// How far a replay goes.
struct ReplayLimit {
  std::optional<uint64_t> sequence;  // the last commit to take
  std::optional<int64_t> time;       // take commits up to this time on the wall (microseconds since 1970)
  // How far wall time was from a commit's, after those taken so far. Empty: not at all.
  std::function<int64_t()> wall_offset;
  uint64_t epoch_end = UINT64_MAX;  // take no copied commits of this epoch or later: a restored broker's
  BackupHistory history;            // take only its commits

  bool Allows(const Applied& applied) const {
    return (!sequence || applied.sequence <= *sequence) &&
           (!time || applied.time_micros + (wall_offset ? wall_offset() : 0) <= *time);
  }
};

struct ReplayResult {
  Applied applied;  // where the replay ended
  uint64_t commits = 0;
  // The commit that follows was found, and lies beyond the limit: nothing up to the limit is missing.
  bool limit_reached = false;
  // The last commit that RocksDB's own logs have, whether anything leads there or not; 0: there is none.
  Applied logged;
  // The same for the logs of replaced stores (retained_logs.h).
  Applied retained;
  // Unless the limit was reached: the first commit with which the logs resume after a gap; 0: there is none.
  uint64_t after_gap = 0;
  bool logged_reached() const {
    return logged.sequence == applied.sequence ? logged.hash == applied.hash
                                               : logged.sequence < applied.sequence && logged.epoch <= applied.epoch;
  }
};

// Replays commits from the logs in `folders` (copies, or RocksDB's own) over `store`, which is at `from`, and syncs.
// Where two lives of the data go on from a commit, that of the folder named first is followed.
absl::StatusOr<ReplayResult> ReplayLogs(const std::vector<std::string>& folders, const Applied& from,
                                        const ReplayLimit& limit, Store& store);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_LOG_ARCHIVE_H_

#ifndef PENSTOCK_BROKER_STORAGE_DISK_RETAINED_LOGS_H_
#define PENSTOCK_BROKER_STORAGE_DISK_RETAINED_LOGS_H_

// The write-ahead logs of stores that were replaced, kept for point-in-time recovery until backup.keep_logs has passed.
// They are beside db/, because the next store reuses their numbers:
//
//   retained-logs/<RocksDB's number>.<modification time in nanoseconds>.log

#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"

namespace penstock::broker {

inline constexpr char kRetainedLogsName[] = "retained-logs";

std::string RetainedLogsPath(const std::string& db_path);

// Durably links the live and archived logs of a closed store, before it is deleted or moved. Idempotent. The store is
// neither opened nor changed, and may be corrupt or missing. ResourceExhausted: the disk is full.
absl::Status RetainLogs(const std::string& db_path);

// Deletes retained logs that were last written more than `keep` ago. Cheap to call often; logs its errors. One thread.
class RetainedLogExpiry {
 public:
  void Run(const std::string& db_path, absl::Duration keep);

 private:
  absl::Duration next_run_ = -absl::InfiniteDuration();
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_RETAINED_LOGS_H_

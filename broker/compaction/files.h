#ifndef PENSTOCK_BROKER_COMPACTION_FILES_H_
#define PENSTOCK_BROKER_COMPACTION_FILES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/model/types.h"

namespace penstock::broker::compaction {

// The names in a directory; none if it does not exist.
absl::StatusOr<std::vector<std::string>> ListDirectory(const std::string& path);
// The paths of the write-ahead logs in a directory whose numbers are below `end`.
absl::StatusOr<std::vector<std::string>> ListLogs(const std::string& directory, uint64_t end);
// Deletes those of these logs that are older than `keep`. Returns the time until the others are; zero if none is left.
absl::StatusOr<absl::Duration> ExpireLogs(const std::string& directory, uint64_t end, absl::Duration keep);

// A replica's progress: the file COMPACTED.
struct ProgressFile {
  uint64_t finished_id = 0;
  Time finish_time = 0;
  // The last compaction that has rewritten the table files, and what it still had to remove then.
  uint64_t rewritten_id = 0;
  uint64_t swept_sequence = 0;
  uint64_t first_clean_log = 0;
  std::string stale_manifest;

  // A missing or corrupt file gives the defaults, so that the work is repeated.
  static absl::StatusOr<ProgressFile> Read(const std::string& directory);
  absl::Status Write(const std::string& directory) const;
};

}  // namespace penstock::broker::compaction

#endif  // PENSTOCK_BROKER_COMPACTION_FILES_H_

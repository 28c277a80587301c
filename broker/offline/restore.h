#ifndef PENSTOCK_BROKER_OFFLINE_RESTORE_H_
#define PENSTOCK_BROKER_OFFLINE_RESTORE_H_

// `penstock-broker --restore`: a data folder from a backup.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/core/options.h"
#include "broker/offline/verify.h"
#include "broker/storage/applied.h"

namespace penstock::broker {

// Up to where commits are replayed over a backup. A number is the last commit to take, a time (RFC 3339) the last
// moment, "latest" all that there is.
struct RestoreUntil {
  std::optional<uint64_t> sequence;
  std::optional<Time> time;
  // InvalidArgument says what would be valid.
  static absl::StatusOr<RestoreUntil> Parse(const std::string& text);
};

struct RestoreRequest {
  std::string repository;          // the folder of backups
  std::optional<uint32_t> backup;  // absent: the newest that is not beyond `until`
  std::optional<RestoreUntil> until;
  std::string logs;      // more logs, usually db/ of the lost data directory; empty: none
  std::string data_dir;  // new
  // What is replayed stays in the new folder's logs for so long, for a restore of that one: RocksDbStoreOptions.
  uint64_t keep_logs_seconds = 0;
  bool new_installation = false;  // replaces the instance id and the signing key, and pauses queues and schedules
  bool single_partition = false;
  size_t configured_partitions = 0;  // for backups that do not record the number; 0: unknown
};

struct RestoredPartition {
  std::string data_dir;
  uint32_t backup = 0;
  uint64_t replayed = 0;  // commits
  Applied applied;        // where it ended
  Time wall_time = 0;     // that of `applied`, as people read it
  uint64_t epoch = 0;     // above which the broker begins
  VerifyReport verified;
  bool has_sources = false;
  bool recorded = false;  // in the backup set, which may be read-only
};

struct RestoreReport : RestoredPartition {
  std::vector<RestoredPartition> others;  // the partitions from 1 on
  std::vector<std::string> warnings;
};

// Makes the new data folder and checks all of it; no broker takes it before that. An error is a sentence; what was made
// so far is removed.
absl::StatusOr<RestoreReport> RestoreBackup(const RestoreRequest& request, const CoreOptions& options);

std::string ToText(const RestoreReport& report);
std::string ToJson(const RestoreReport& report);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_OFFLINE_RESTORE_H_

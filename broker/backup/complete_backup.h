#ifndef PENSTOCK_BROKER_BACKUP_COMPLETE_BACKUP_H_
#define PENSTOCK_BROKER_BACKUP_COMPLETE_BACKUP_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "broker/backup/backup_keeper.h"

namespace penstock::broker::backup {

// The commit of partition 0 in the name of a complete backup; zeros if the name is malformed.
Applied CommitInName(const std::string& name);

// Backs up every partition from this broker's replicas, and then writes the manifest. It runs on the thread of the
// keeper of partition 0, and locks that partition's set throughout, which excludes other brokers that share it.
class CompleteBackup {
 public:
  CompleteBackup(std::vector<BackupKeeper::Replica> replicas, BackupKeeper::Request request)
      : replicas_(std::move(replicas)), request_(std::move(request)) {}

  absl::StatusOr<v1::CreateBackupResponse> Run();

 private:
  BackupKeeper& first() const { return *replicas_.front().keeper; }
  // Waits until the replica has everything that its leader has acknowledged, and returns its last commit.
  absl::StatusOr<Applied> CatchUp(const BackupKeeper::Replica& replica) const;
  absl::Status CreateParts(const std::vector<Applied>& commits);
  void DeleteParts();
  // Runs `work` on the thread of the partition's keeper, and waits for it.
  absl::Status InPartition(size_t partition, absl::FunctionRef<absl::Status(BackupKeeper&, BackupRepository&)> work);

  const std::vector<BackupKeeper::Replica> replicas_;
  BackupKeeper::Request request_;
  std::unique_ptr<BackupRepository> repository_;  // of partition 0
  BackupManifest manifest_;
  v1::CreateBackupResponse response_;
};

}  // namespace penstock::broker::backup

#endif  // PENSTOCK_BROKER_BACKUP_COMPLETE_BACKUP_H_

#ifndef PENSTOCK_BROKER_BACKUP_CLUSTER_BACKUPS_H_
#define PENSTOCK_BROKER_BACKUP_CLUSTER_BACKUPS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "broker/api/admin/backup_door.h"
#include "broker/backup/backup_keeper.h"
#include "broker/backup/listing.h"
#include "broker/backup/peer_client.h"
#include "broker/cluster/cluster_folder.h"
#include "broker/cluster/cluster_options.h"
#include "common/mutex.h"

namespace penstock::broker::backup {

// One partition's backups on all brokers. It finds the brokers in the data directory's copy of the cluster record, so
// it needs neither a leader nor etcd. Its own thread reads the files, so lists do not wait for a running backup.
class ClusterBackups final : public BackupDoor {
 public:
  // `local` outlives it; null: this broker has no backup.dir.
  ClusterBackups(const ClusterOptions& options, const DataDir& data, uint8_t partition, BackupKeeper* local,
                 std::function<bool()> is_leader);
  ~ClusterBackups() override { Stop(); }

  void Create(std::string folder, std::string label, uint32_t keep, Progress progress,
              Done<v1::CreateBackupResponse> done) override;
  void CreateComplete(std::string folder, std::string label, uint32_t keep, Progress progress,
                      Done<v1::CreateBackupResponse> done) override;
  void List(const v1::ListBackupsRequest& request, Done<v1::ListBackupsResponse> done) override;
  void Verify(const v1::VerifyBackupRequest& request, Done<v1::Backup> done) override;
  void Delete(const v1::DeleteBackupRequest& request, Done<v1::Backup> done) override;

  // Asks the leader for its last commit. Blocks.
  absl::StatusOr<Applied> LeaderCommit();
  // Handles a request of another broker.
  void Serve(const PeerRequest& request, PeerDone done);
  // The local figures, with the newest backup of any broker. REQUIRES: `local` is not null.
  BackupFigures figures() const;
  // Fails pending requests and joins the thread. Idempotent.
  void Stop();

 private:
  // Runs on the thread, or at once with an error.
  using Job = std::function<void(const absl::StatusOr<ClusterRecord>&)>;
  using Gathered = std::function<void(const std::vector<Listing>&)>;
  struct Newest {
    absl::Duration time;  // by ElapsedNow
    uint64_t bytes = 0;
    int64_t complete = 0;  // as in Freshness
    int64_t offsite = 0;
    bool abandoned = false;
    uint64_t epoch = 0;  // of its replica
  };

  void Post(Job job);
  void Run();
  void Refresh(const ClusterRecord& record);
  void RunLocally(const PeerRequest& request, const PeerDone& done);
  absl::StatusOr<PeerResponse> Read(const PeerRequest& request) const;
  absl::StatusOr<PeerResponse> ReadLastCommit() const;

  // Sorted, and including this broker.
  std::vector<std::string> BrokersOf(const ClusterRecord& record) const;
  void Send(const ClusterRecord& record, const std::string& broker, PeerRequest request, PeerDone done,
            std::optional<absl::Duration> timeout = std::nullopt);
  // A BackupKeeper::ClusterRotation. Brokers that do not respond are left to a later one.
  void Rotate(const BackupKeeper::Request& request, const v1::Backup& created, Done<uint64_t> done);
  // One after the other. Passes `deleted` plus the number of successes to `done`.
  void DeleteEach(const ClusterRecord& record, const std::string& folder, std::vector<v1::Backup> backups,
                  uint64_t deleted, const Done<uint64_t>& done);
  // Sends `list` to the broker that it names, or to all.
  void Gather(const ClusterRecord& record, const v1::ListBackupsRequest& list, Gathered done,
              bool for_rotation = false);
  template <class Request>
  void SendToHolder(const Request& request, const PeerRequest& operation, Done<v1::Backup> done);

  const std::string name_;
  const uint8_t partition_;
  const ClusterFolder folder_;
  BackupKeeper* const local_;
  const std::function<bool()> is_leader_;
  PeerClient client_;

  mutable Mutex mu_;
  CondVar changed_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  std::vector<Job> jobs_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, Newest> newest_ ABSL_GUARDED_BY(mu_);                       // of the other brokers
  std::map<std::string, std::vector<CorruptBackup>> corrupt_ ABSL_GUARDED_BY(mu_);  // of the other brokers
  absl::Duration refreshed_ ABSL_GUARDED_BY(mu_);
  std::thread thread_;
};

}  // namespace penstock::broker::backup

#endif  // PENSTOCK_BROKER_BACKUP_CLUSTER_BACKUPS_H_

#ifndef PENSTOCK_BROKER_BACKUP_BACKUP_KEEPER_H_
#define PENSTOCK_BROKER_BACKUP_BACKUP_KEEPER_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "broker/api/admin/backup_door.h"
#include "broker/backup/freshness.h"
#include "broker/backup/retention.h"
#include "broker/backup/standing.h"
#include "broker/options/options.h"
#include "broker/storage/disk/backup_repository.h"
#include "broker/storage/disk/data_dir.h"
#include "broker/storage/store.h"
#include "common/mutex.h"

namespace penstock::broker {

namespace backup {
class CompleteBackup;
}  // namespace backup

struct CorruptBackup {
  std::string folder;
  uint32_t id = 0;
  int64_t create_seconds = 0;  // Unix time; 0: unknown
  std::string broker;          // that stores it; empty: standalone
};

// For metrics and the status.
struct BackupFigures {
  absl::Duration last_success = -absl::InfiniteDuration();  // by ElapsedNow; infinite: there was none
  uint64_t last_bytes = 0;
  absl::Duration last_duration;
  uint64_t succeeded = 0;  // since the broker started
  uint64_t failed = 0;
  absl::Duration last_failure = -absl::InfiniteDuration();
  // Sentences for the status, or empty.
  std::string failure;   // why the last backup failed
  std::string obstacle;  // why none can be made
  bool running = false;
  backup::Freshness freshness;  // only in partition 0
  std::vector<CorruptBackup> corrupt;
  uint64_t epoch = 0;  // of the data with which the backups were compared
};

// Makes backups of the running store, one after the other, on a thread of its own: neither the engine nor the edge
// waits for it. Owned by the server; stopped before the store goes.
class BackupKeeper final : public BackupDoor {
 public:
  struct Request {
    std::string folder;
    std::string label;
    uint32_t keep = 0;
    Progress progress;
    std::string name;  // as in BackupNote
  };
  // This broker's replica of a partition.
  struct Replica {
    BackupKeeper* keeper = nullptr;
    std::function<absl::StatusOr<Applied>()> leader_commit;  // blocks
  };
  // Applies the request's `keep` to one partition's backups on all brokers, and passes on how many it deleted.
  using ClusterRotation = std::function<void(const Request&, const v1::Backup& created, Done<uint64_t>)>;

  // Starts the thread. No backup is made before SetStore. `data` outlives it. `on_corruption` is called when a new
  // backup turns out to be corrupt, which the store may be too. While `is_corrupt`, no backup is made or rotated out.
  BackupKeeper(const BrokerOptions& options, const DataDir& data, uint8_t partition,
               std::function<void()> on_corruption, std::function<bool()> is_corrupt);
  ~BackupKeeper() override { Stop(); }

  void Create(std::string folder, std::string label, uint32_t keep, Progress progress,
              Done<v1::CreateBackupResponse> done) override;
  void CreateComplete(std::string folder, std::string label, uint32_t keep, Progress progress,
                      Done<v1::CreateBackupResponse> done) override;
  void List(const v1::ListBackupsRequest& request, Done<v1::ListBackupsResponse> done) override;
  void Verify(const v1::VerifyBackupRequest& request, Done<v1::Backup> done) override;
  void Delete(const v1::DeleteBackupRequest& request, Done<v1::Backup> done) override;

  // These read backup.dir on the caller's thread, also while a backup is running.
  // Updates the figures other than the counters, and records the forks of the history in the backup sets.
  void Inspect();
  absl::StatusOr<v1::ListBackupsResponse> ReadCatalog(const std::string& folder);
  absl::StatusOr<v1::ListBackupsResponse> ReadAllCatalogs();
  absl::StatusOr<std::map<uint32_t, backup::Worth>> ReadWorths(const std::string& folder);  // by id
  absl::StatusOr<Applied> LastCommit();

  // For ClusterBackups.
  void SetClusterRotation(ClusterRotation rotation);
  void SetEpochStarts(std::vector<HistoryFork> starts);
  bool HasRecovered(uint64_t earlier_epoch, uint64_t epoch) const;

  // For partition 0: adds the next partition to complete backups. Stop also stops its keeper.
  void AddReplica(Replica replica);
  // For the leader of partition 0: starts a backup if backup.every calls for one, or to replace an abandoned one.
  // `freshness` covers all brokers.
  void CreateIfDue(const backup::Freshness& freshness);

  BackupFigures figures() const;

  // The store that is copied, RocksDB's; null: none, because it is closed for a while. Returns when nobody uses the one
  // before any more: a backup of it that is under way is given up.
  void SetStore(Store* store);

  // Gives up what is under way, refuses what waits, joins the thread. Safe twice.
  void Stop();

 private:
  friend class backup::CompleteBackup;

  // What is to be done once `refused` is OK; otherwise it answers so.
  using Job = std::function<void(const absl::Status& refused)>;

  struct Inspected {
    std::string version;  // BackupRepository::CatalogVersion
    std::vector<BackupSummary> intact;
    std::vector<CorruptBackup> corrupt;
  };

  void Post(Job job);
  // Tells `done` what comes of `work`.
  template <class Value>
  void Answer(Done<Value> done, std::function<absl::StatusOr<Value>()> work) {
    Post([done = std::move(done), work = std::move(work)](const absl::Status& refused) {
      done(refused.ok() ? work() : absl::StatusOr<Value>(refused));
    });
  }
  void Run();
  void Interrupt();
  bool stopping() const;
  std::vector<Replica> replicas() const;
  std::vector<std::string> Folders() const;
  // Records the forks in the set, and returns the history of the live data.
  absl::StatusOr<BackupHistory> TrackHistory(const std::string& folder, const Inspected& found)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(inspect_mu_);
  // `history` is that of the default set.
  absl::Status UpdateFreshness(const BackupHistory& history) ABSL_EXCLUSIVE_LOCKS_REQUIRED(inspect_mu_);
  BackupOwner Identity();
  // Whether backups can be written at all, so that this is known before the first one fails some night.
  absl::Status CheckFolder();
  absl::Status CheckOwner(const std::string& folder);
  // Finds nothing in a folder that is foreign or unreadable.
  Inspected InspectFolder(const std::string& folder) ABSL_EXCLUSIVE_LOCKS_REQUIRED(inspect_mu_);
  // Adds the lineage to a folder that only names this data directory, so that other replicas can use it.
  void RecordLineage(const std::string& folder);
  // Copies the store's data. REQUIRES: copying_, which is over afterwards.
  absl::StatusOr<BackupSummary> Copy(Store& store, const Request& request, BackupRepository& repository);
  void StartBackup(Request request, bool complete, Done<v1::CreateBackupResponse> done);
  void RecordSuccess(const v1::Backup& backup, absl::Duration took);
  // Backs up only this partition, without a manifest.
  absl::StatusOr<v1::CreateBackupResponse> MakeBackup(const Request& request);
  absl::StatusOr<v1::Backup> CreatePart(const Request& request, BackupRepository& repository);
  // Copies logs and deletes old backups, whose number it returns.
  absl::StatusOr<uint64_t> Rotate(const Request& request, BackupRepository& repository);
  // Rotates the backups on other brokers, for the parts from `part` on, and then calls `done`.
  void RotateCluster(const Request& request, const v1::CreateBackupResponse& made, int part,
                     const Done<v1::CreateBackupResponse>& done);
  absl::StatusOr<std::unique_ptr<BackupRepository>> Open(const std::string& folder);
  std::string PathOf(const std::string& folder) const;
  // The same for partition 0, which has the manifests.
  std::string FirstPathOf(const std::string& folder) const;

  const BrokerOptions::Backup options_;
  const DataDir& data_;
  const uint8_t partition_;
  const bool in_cluster_;
  const size_t partitions_;
  const std::string broker_;  // empty: standalone
  const Time numbers_begin_;
  const std::function<void()> on_corruption_;
  const std::function<bool()> is_corrupt_;

  // These two are held while files are read, which mu_ never is.
  Mutex inspect_mu_;
  std::map<std::string, Inspected> inspected_ ABSL_GUARDED_BY(inspect_mu_);  // by folder
  absl::Time newest_time_ ABSL_GUARDED_BY(inspect_mu_) = absl::InfinitePast();
  backup::LiveData live_ ABSL_GUARDED_BY(inspect_mu_);
  absl::Status tracked_ ABSL_GUARDED_BY(inspect_mu_);  // the last result of recording the history
  Mutex lineage_mu_;
  const Store* lineage_source_ ABSL_GUARDED_BY(lineage_mu_) = nullptr;  // null: closed, or already read
  const Store* commit_source_ ABSL_GUARDED_BY(lineage_mu_) = nullptr;   // null: closed
  bool store_was_set_ ABSL_GUARDED_BY(lineage_mu_) = false;
  std::string lineage_ ABSL_GUARDED_BY(lineage_mu_);

  mutable Mutex mu_;
  CondVar changed_;
  std::deque<Job> jobs_ ABSL_GUARDED_BY(mu_);
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  Store* store_ ABSL_GUARDED_BY(mu_) = nullptr;
  bool copying_ ABSL_GUARDED_BY(mu_) = false;                 // the thread uses the store
  BackupRepository* current_ ABSL_GUARDED_BY(mu_) = nullptr;  // in which a backup is being made
  BackupFigures figures_ ABSL_GUARDED_BY(mu_);
  std::vector<Replica> replicas_ ABSL_GUARDED_BY(mu_) = {{this, nullptr}};
  absl::Duration next_scheduled_ ABSL_GUARDED_BY(mu_) = -absl::InfiniteDuration();  // the earliest, by ElapsedNow
  // The same while no backup counts.
  absl::Duration next_urgent_ ABSL_GUARDED_BY(mu_) = -absl::InfiniteDuration();
  uint64_t epoch_ ABSL_GUARDED_BY(mu_) = 0;            // of the live data
  uint64_t backed_up_epoch_ ABSL_GUARDED_BY(mu_) = 0;  // the last in which CreateIfDue succeeded
  // Of the default set's backups, by name. Absent until the store has been inspected.
  std::optional<std::map<std::string, backup::Standing>> standings_ ABSL_GUARDED_BY(mu_);
  ClusterRotation cluster_rotation_ ABSL_GUARDED_BY(mu_);
  bool freshness_known_ ABSL_GUARDED_BY(mu_) = false;
  std::thread thread_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_BACKUP_BACKUP_KEEPER_H_

#ifndef PENSTOCK_BROKER_SERVER_PARTITION_KEEPER_H_
#define PENSTOCK_BROKER_SERVER_PARTITION_KEEPER_H_

#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "broker/api/api.h"
#include "broker/backup/backup_keeper.h"
#include "broker/backup/cluster_backups.h"
#include "broker/monitoring/http_server.h"
#include "broker/server/broker_metrics.h"
#include "broker/server/cluster_keeper.h"
#include "broker/server/compaction_keeper.h"
#include "broker/server/disk_guard.h"
#include "broker/server/partition.h"
#include "broker/server/scrubber.h"
#include "broker/storage/disk/retained_logs.h"
#include "common/mutex.h"

namespace penstock::broker {

// One partition of a broker with all that looks after it: its API, disk space, backups, scrubs, its role in a cluster,
// and the housekeeper, a thread that starts its engine anew. Owned by the server, whose thread opens, starts and stops
// it in the order in which the functions stand here.
class PartitionKeeper final : public BrokerFacts {
 public:
  // The broker around it. Any thread.
  class Host {
   public:
    // What a status says of the process.
    virtual v1::BrokerStatus ReadProcess() const = 0;
    // The problems of the process. In a cluster, the other brokers report them too.
    virtual void AddProblems(findings::Findings* findings) const = 0;
    virtual void AddNotices(findings::Findings* findings) const = 0;
    // REQUIRES: the broker is in a cluster.
    virtual health::LocalState ClusterState() const = 0;
    // health() or leads() may have changed.
    virtual void TellHealth() = 0;
    // The storage has failed for good.
    virtual void GiveUp(const absl::Status& status) = 0;

   protected:
    ~Host() = default;
  };

  // `options`: the broker's. `host` outlives it.
  PartitionKeeper(const BrokerOptions& options, uint8_t number, Host& host);

  // The data folder and the store in it. Partition has the other ways to get data.
  absl::Status Open();
  Partition& partition() { return partition_; }
  // Makes the API. A standalone broker's engine runs afterwards.
  absl::Status Prepare(std::shared_ptr<const AccessPolicy> access);
  // For partition 0, once for each other partition in order.
  void IncludeInBackups(PartitionKeeper& other);
  // `link`: null in a standalone broker; it is used until StopEngine.
  absl::Status Start(LinkServer* link, int api_port);

  // Hands over, and hands out nothing new.
  void StopWork();
  // When the transports have stopped.
  void StopEngine();
  // When nothing uses the API any more.
  void Close();

  // --- any thread, after Prepare ---

  // Null: Prepare has failed.
  Api* api() const { return api_.get(); }
  // Null: the broker is standalone.
  ClusterKeeper* cluster() const { return cluster_.get(); }
  backup::ClusterBackups* cluster_backups() const { return cluster_backups_.get(); }
  bool leads() const { return partition_.leads(); }
  // Whether enqueues are taken here.
  Health health() const;
  v1::BrokerStatus Read() const override;
  void AddFindings(findings::Findings* findings) const override;
  // Without what is the process's. It waits for the core's status, but not for long: without that the metrics of queues
  // are missing.
  MetricsSnapshot ReadMetrics() const;
  void LookAtClock();
  void ScrubNow();

 private:
  void Housekeep();
  bool MaySaveStats() const;
  void LookAtDisk();
  // In a cluster: passes on the corruption that scrubs and compactions have found, and limits the quarantine.
  void LookAtIntegrity();
  // Reads what a broker that passes calls on needs of a partition that another one leads.
  void LookAtStore();
  // Takes the engine that has failed out of service, and closes its store.
  void Leave(const absl::Status& failure);
  // After Leave: waits unless the reserve makes room at once, then begins anew.
  absl::Status Return();
  // In a cluster, after the disk has filled up: lets a copy replace the closed store. False: the store is kept.
  bool DiscardIfPossible();
  // Opens the store if it is closed, and starts an engine or joins the cluster.
  absl::Status Resume();
  // For a compaction.
  absl::Status Reopen();
  void OnEngineFailure(const absl::Status& status);
  void Wake();
  BackupFigures ReadBackups() const;
  // Those that do not depend on an engine.
  std::vector<v1::Finding> WatchedProblems() const;
  void ReportProblemsToCluster();
  void AddStorageFindings(findings::Findings* findings) const;

  const BrokerOptions options_;
  Host& host_;
  TicketTable tickets_;
  Partition partition_;
  std::unique_ptr<DiskGuard> disk_guard_;  // null on a store of the caller's; of the housekeeper once that runs
  std::unique_ptr<BackupKeeper> backups_;  // null: this broker makes none
  std::unique_ptr<Scrubber> scrubber_;     // null: there are no files of its own
  std::unique_ptr<ClusterKeeper> cluster_;
  std::unique_ptr<backup::ClusterBackups> cluster_backups_;
  RetainedLogExpiry log_expiry_;
  std::unique_ptr<Api> api_;
  std::thread housekeeper_;
  // The housekeeper's: how long it waits before it begins anew, and when it did so last.
  absl::Duration pause_;
  absl::Duration began_anew_ = -absl::InfiniteDuration();
  DiskGauge disk_gauge_;
  DiskLevel disk_level_ = DiskLevel::kRoomy;

  mutable Mutex mu_;
  CondVar changed_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  bool woken_ ABSL_GUARDED_BY(mu_) = false;           // the housekeeper is to look at once
  absl::Status engine_failure_ ABSL_GUARDED_BY(mu_);  // to be handled by the housekeeper
  DiskSpace disk_ ABSL_GUARDED_BY(mu_);
  uint64_t ballast_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  Store::Health storage_ ABSL_GUARDED_BY(mu_);
  absl::Status enqueues_refused_ ABSL_GUARDED_BY(mu_);
  // Last, because its thread calls Wake. Null: the partition has no files.
  std::unique_ptr<CompactionKeeper> compaction_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_PARTITION_KEEPER_H_

#ifndef PENSTOCK_BROKER_SERVER_COMPACTION_KEEPER_H_
#define PENSTOCK_BROKER_SERVER_COMPACTION_KEEPER_H_

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "broker/api/admin/storage_door.h"
#include "broker/api/ticket_table.h"
#include "broker/compaction/compactor.h"
#include "broker/server/cluster_keeper.h"
#include "broker/server/partition.h"
#include "common/mutex.h"

namespace penstock::broker {

// Runs a compactor while the partition's store is open, and connects it to the core, the cluster and the API.
class CompactionKeeper final : public StorageDoor {
 public:
  struct Hooks {
    std::function<void()> wake;  // Tend is due
    std::function<bool()> is_backing_up;
    std::function<void()> on_corruption;
  };

  // The references outlive it. `cluster` is null in a standalone broker.
  CompactionKeeper(const BrokerOptions& options, Partition& partition, TicketTable& tickets, ClusterKeeper* cluster,
                   Hooks hooks);

  // Returns when the previous store is no longer in use.
  void SetStore(Store* store);
  // For the housekeeper. Returns whether a standalone broker has to reopen the store; a cluster's member does so by
  // itself.
  bool Tend();

  absl::Status AddReplicas(const records::CompactionRecord& request, v1::PartitionCompaction* out) const override;
  std::vector<std::string> BackupNotices(bool delete_archived_logs) const override;

 private:
  compaction::Compactor::State state() const;
  void GrantBudget();

  const BrokerOptions& options_;
  Partition& partition_;
  TicketTable& tickets_;
  ClusterKeeper* const cluster_;
  const Hooks hooks_;
  std::atomic<bool> sweep_lacks_space_ = false;

  mutable Mutex mu_;
  std::unique_ptr<compaction::Compactor> compactor_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_COMPACTION_KEEPER_H_

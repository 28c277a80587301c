#ifndef PENSTOCK_BROKER_SERVER_CLUSTER_KEEPER_H_
#define PENSTOCK_BROKER_SERVER_CLUSTER_KEEPER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "broker/api/admin/cluster_door.h"
#include "broker/cluster/member.h"
#include "broker/options/options.h"
#include "broker/server/partition.h"
#include "common/mutex.h"

namespace penstock::broker {

// Gives a partition the role that its cluster has for it: an engine while the member has a term, and otherwise a
// refusal that names the leader. Owned by the server. One thread at a time starts, looks and stops; the rest: any.
class ClusterKeeper final : public ClusterDoor {
 public:
  struct Hooks {
    std::function<void()> entered;  // an engine runs now
    std::function<void()> left;     // it has stopped; returns when nobody reads from its store
    std::function<void()> wake;     // Look is due; any thread
    // For the status; any thread.
    std::function<health::LocalState()> local_state;
  };
  struct Figures {
    std::shared_ptr<const ClusterView> view;  // null: the store is closed
    uint64_t takeovers = 0;
    uint64_t repairs = 0;
  };

  // The references outlive it. It is one of the partition's store users.
  ClusterKeeper(const BrokerOptions& options, Partition& partition, Hooks hooks);

  // Joins the cluster. `link` is used until Stop. `api_port`: the one that the API has got.
  absl::Status Start(LinkServer& link, int api_port);
  // Starts and ends engines. An error is that of the storage, and no engine runs then. REQUIRES: the store is open.
  absl::Status Look();
  // Lets a follower lead if one is level, and waits for that.
  void Resign();
  // Whether enough followers are connected to commit a write.
  bool HasQuorum() const;
  // For a shutdown: fails the commit in flight with an unknown outcome, instead of waiting for its timeout.
  void AbandonCommit();
  // Leaves the cluster until the next Look. REQUIRES: no engine runs.
  void Stop();

  // As in Member.
  void SetDiskLevel(DiskLevel level);
  absl::Status replica_space() const;
  void RequestReopen(uint64_t compaction_id);
  void SetWarnings(std::vector<std::string> warnings);
  void SetCompaction(std::string report, uint64_t erase_log_through);
  Figures figures() const;

  absl::Status Refusal() const override;
  Leader leader() const override;
  void Do(const v1::GetClusterRequest& request, Done done) override;
  void Do(const v1::BeginClusterRequest& request, Done done) override;
  void Do(const v1::HandOverClusterRequest& request, Done done) override;
  void Do(const v1::DrainBrokerRequest& request, Done done) override;
  void Do(const v1::ForgetBrokerRequest& request, Done done) override;
  void Do(const v1::LowerCopiesRequest& request, Done done) override;
  void Do(const v1::CheckPartitionsRequest& request, Done done) override;

 private:
  absl::Status StartMember();
  // Closes and opens the store, and joins again as after a restart. Errors are as for Look.
  absl::Status Reopen();
  void EndEngine(const absl::Status& refusal);
  uint64_t EpochNow() const;
  void Steer(Member::Ask ask, Done done);

  const BrokerOptions& options_;
  Partition& partition_;
  const Hooks hooks_;
  LinkServer* link_ = nullptr;
  int api_port_ = 0;
  std::shared_ptr<Term> term_;         // of the engine that runs
  std::atomic<bool> entered_ = false;  // the API has read what it keeps in the store
  std::atomic<uint64_t> takeovers_ = 0;

  // Others than the owner call the member under the lock, so that none of gRPC's threads destroys it.
  mutable Mutex mu_;
  std::unique_ptr<Member> member_ ABSL_GUARDED_BY(mu_);
  DiskLevel disk_ ABSL_GUARDED_BY(mu_) = DiskLevel::kRoomy;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_CLUSTER_KEEPER_H_

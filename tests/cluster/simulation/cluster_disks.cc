// The disks of a SimCluster. A backlog grows and shrinks with the workload's commits, and takes space on every replica.
// Its unit is the time for which its producer has been admitted.

#include <algorithm>
#include <utility>

#include "broker/cluster/discard.h"
#include "tests/cluster/simulation/sim_cluster.h"

namespace penstock::broker::cluster_sim {
namespace {

constexpr Span kLargestBatch = 250 * kMilli;
constexpr Span kApprovalTime = 700 * kMilli;

}  // namespace

Span SimCluster::Backlog(const CommitId& commit) const {
  const auto found = backlog_.find(commit.hash);
  return found == backlog_.end() ? 0 : found->second;
}

// PartitionKeeper::LookAtDisk
Span SimCluster::NextBacklog(int leader) {
  if (trend_ == Trend::kPurged) return 0;
  const Span batch = std::min(now() - std::exchange(last_batch_at_, now()), kLargestBatch);
  const Span before = UsedSpace(leader);
  if (trend_ == Trend::kShrinks) return std::max<Span>(before - 2 * batch, 0);
  const bool own_is_short = node(leader).disk >= DiskLevel::kShort;
  if (own_is_short ||
      (!ignores_followers_disks_ && !CheckReplicaSpace(*replica(leader), *node(leader).member.peers, now()).ok())) {
    Count(own_is_short ? "enqueues rejected for the leader's disk" : "enqueues rejected for followers' disks", leader);
    return std::max<Span>(before - batch / 4, 0);
  }
  least_copies_ = std::min(least_copies_, replica(leader)->record().copies);
  Expect(std::ranges::count_if(disk_sizes_, [&](Span size) { return size >= before + batch; }) >= least_copies_,
         "enqueues stop while the backlog still fits on the disks that a commit needs");
  return before + batch;
}

bool SimCluster::CanFreeSpace() {
  int in_sync = 0;
  for (int broker = 0; broker < kBrokers; ++broker) {
    if (!tree_.Contains(record_.last, log(broker).last())) return false;
    if (responds(broker) && IsIntact(broker) && HasSynced(broker, record_.last)) ++in_sync;
  }
  return !rolled_back() && in_sync >= 2 && Backlog(record_.last) == 0;
}

// PartitionKeeper::Leave, PartitionKeeper::Return, DiscardFullStore
void SimCluster::OnFullDisk(int broker) {
  Count("full disks", broker);
  Stop(broker, UINT32_MAX);
  node(broker).awaits_space = true;
  const auto still_waits = [this, broker, life = Of(broker).life] {
    return node(broker).awaits_space && Of(broker).life == life;
  };
  for (int leader = 0; leader < kBrokers; ++leader) {
    if (replica(leader) != nullptr) node(leader).member.peers->OnEnd(Of(broker).life);
    AskToDiscard(broker, leader, /*is_closed=*/true, still_waits);
  }
  loop_.After(kSecond, [this, broker, still_waits] {
    if (still_waits()) Open(broker);
  });
}

// Steering::ApproveDiscard
void SimCluster::AskToDiscard(int follower, int leader, bool is_closed, const std::function<bool()>& still_waits) {
  if (!responds(leader) || cut_[static_cast<size_t>(follower)][static_cast<size_t>(leader)] ||
      replica(leader)->led_epoch() == 0 || replica(leader)->record().cluster != node(follower).noted.cluster) {
    return;
  }
  if (is_closed) {
    node(leader).member.peers->OnStopped(id(follower), "its disk is full", now());
    if (UsedSpace(leader) > DiskSize(follower) - kWatermark / 2) return;
  }
  const DiscardApproval approval(*replica(leader), id(follower));
  In(leader, Of(leader).life, now() + kApprovalTime, [=, this](Broker&) {
    if (node(leader).integrity->health() != StoreHealth::kIntact) return;
    if (!approval.TryGrant(*node(leader).member.peers, now())) return Count("refused discards", follower);
    if (still_waits()) Discard(follower, replica(leader)->record(), is_closed);
  });
}

// DiscardFullStore, Uplink::LookAtFetch
void SimCluster::Discard(int broker, const ClusterRecord& record, bool is_closed) {
  const MemoryLog& own = log(broker);
  if (is_closed) {
    if (!LeaderHasLog(record, own, node(broker).noted)) return;
    Expect(tree_.Contains(record.last, own.last()), "a full broker discards no entry that the leader lacks");
  }
  if (!HasIntactReplica(broker)) return;  // outside the guarantees: all other stores have undetected corruption
  if (const CommitId synced = own.At(own.synced()); !rolled_back() && tree_.Contains(record_.last, synced)) {
    size_t copies = lost_disks_.size();
    for (int other = 0; other < kBrokers; ++other) {
      if (other != broker && HasSynced(other, synced)) ++copies;
    }
    Expect(copies >= record.copies, "the commits of a discarded store have all their copies elsewhere");
  }
  Replace(broker, std::make_unique<FaultyStore>(), Replacement::kDiscard);
}

}  // namespace penstock::broker::cluster_sim

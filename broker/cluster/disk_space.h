#ifndef PENSTOCK_BROKER_CLUSTER_DISK_SPACE_H_
#define PENSTOCK_BROKER_CLUSTER_DISK_SPACE_H_

// The leader's decisions about the disks of its replicas. No threads, clocks or files.

#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "broker/cluster/peers.h"
#include "broker/cluster/replica.h"

namespace penstock::broker {

// The state of a broker's own disk, best first.
enum class DiskLevel : uint8_t {
  kRoomy,
  kRecentlyShort,  // it was below the watermark within the last minute
  kShort,          // it is below the watermark
  kCritical,       // most of the space below the watermark is used too
};

class DiskGauge {
 public:
  DiskLevel Update(bool is_short, bool is_critical, Span now);

 private:
  std::optional<Span> short_at_;
};

// ResourceExhausted if commits depend on a follower that is short of space. OK on a follower.
absl::Status CheckReplicaSpace(const Replica& replica, const Peers& peers, Span now);

// The follower to which a drained leader, or one that is short of space, should hand over. Null: it stays the leader.
// REQUIRES: the replica leads.
const Peers::Peer* BetterLeader(const Replica& replica, const Peers& peers, DiskLevel own, Span now);

// A follower's request to delete its store and log (rule 10).
class DiscardApproval {
 public:
  // REQUIRES: the replica leads, and its store is intact.
  DiscardApproval(const Replica& replica, BrokerId follower);

  // Whether enough other replicas are in sync for TryGrant to succeed soon.
  bool IsLikely(const Peers& peers, Span now) const { return HasOtherReplicas(peers, 1, now); }
  // Succeeds only while the follower is disconnected, corrupt or in need of a copy, so that it does not count for the
  // requests of others. An approval that the follower misses therefore needs no undoing.
  bool TryGrant(Peers& peers, Span now) const;

 private:
  bool HasOtherReplicas(const Peers& peers, uint64_t sequence, Span now) const;
  bool MayCountAsReplica(const Peers& peers) const;

  const Replica& replica_;
  const BrokerId follower_;
  const uint64_t epoch_;
  const uint64_t beat_;
  const uint64_t last_sent_;  // the follower has confirmed nothing after this
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_DISK_SPACE_H_

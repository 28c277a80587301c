#ifndef PENSTOCK_BROKER_CLUSTER_REPLICA_COMPACTION_H_
#define PENSTOCK_BROKER_CLUSTER_REPLICA_COMPACTION_H_

// A member's part in a forced compaction (broker/compaction/README.md). For the member's thread.

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "broker/cluster/cluster_view.h"

namespace penstock::broker {

// Deletes old entries of the replication log once no connected follower needs them.
class LogEraser {
 public:
  // Call it until the log's base has reached `sequence`. REQUIRES: no copy of the store is being fetched.
  absl::Status EraseThrough(uint64_t sequence, const MemberParts& parts, Span now);

 private:
  uint64_t sequence_ = 0;
  uint64_t epoch_ = 0;
  Span not_before_ = 0;
};

// What the other brokers last reported to the leader. Empty on a follower.
std::vector<ClusterView::PeerCompaction> PeerCompactions(const MemberParts& parts, Span now);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_REPLICA_COMPACTION_H_

#ifndef PENSTOCK_BROKER_CLUSTER_FORMAT_UPGRADE_H_
#define PENSTOCK_BROKER_CLUSTER_FORMAT_UPGRADE_H_

#include <cstdint>
#include <optional>

#include "broker/cluster/peers.h"
#include "broker/cluster/replica.h"

namespace penstock::broker {

// Decides what an upgraded broker does with a term while the partition still has an older format. Raising the format
// bars older brokers from leading, so it hands over to one of them if it can. The member's thread.
class FormatUpgrade {
 public:
  // Hands over or raises the format, after a short wait for the followers.
  // REQUIRES: the replica leads, and has made no commit in this term.
  void Tend(Replica& replica, const Peers& peers, uint8_t partition, Span now);

 private:
  uint64_t epoch_ = 0;
  Span deadline_ = 0;
  bool raised_ = false;
  std::optional<CommitId> handed_over_at_;  // the last commit at the latest handover
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_FORMAT_UPGRADE_H_

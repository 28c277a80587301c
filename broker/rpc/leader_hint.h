#ifndef PENSTOCK_BROKER_RPC_LEADER_HINT_H_
#define PENSTOCK_BROKER_RPC_LEADER_HINT_H_

#include <string>

#include "broker/api/api.h"
#include "common/grpc/forwarding_metadata.h"
#include "common/status_details.h"
#include "grpcpp/server_context.h"

namespace penstock::broker {

// NotLeader on a follower of a cluster with one partition. OK on every other broker.
inline absl::Status SinglePartitionRefusal(const Api& api) {
  if (api.cluster == nullptr || api.context.limits.placement.partitions() > 1) return absl::OkStatus();
  return api.cluster->Refusal();
}

// Tells the client of such a follower where the leader is, so that later calls can go there directly.
inline void AddLeaderHint(const Api& api, grpc::CallbackServerContext& context) {
  const absl::Status refusal = SinglePartitionRefusal(api);
  if (refusal.ok()) return;
  const std::string leader = LeaderOf(refusal).value_or("");
  if (leader.empty() || !IsValidMetadata(leader)) return;
  context.AddInitialMetadata(kLeaderKey, leader);
  context.AddTrailingMetadata(kLeaderKey, leader);
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_LEADER_HINT_H_

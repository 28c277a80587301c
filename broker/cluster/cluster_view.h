#ifndef PENSTOCK_BROKER_CLUSTER_CLUSTER_VIEW_H_
#define PENSTOCK_BROKER_CLUSTER_CLUSTER_VIEW_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "broker/api/admin/cluster_door.h"
#include "broker/cluster/applier.h"
#include "broker/cluster/belonging.h"
#include "broker/cluster/cluster_options.h"
#include "broker/cluster/etcd_client.h"
#include "broker/cluster/peers.h"
#include "broker/cluster/replica.h"
#include "broker/cluster/uplink.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker {

// What a member consists of. All belong to its thread.
struct MemberParts {
  const ClusterOptions& options;
  const uint8_t partition;
  const DataDir& data;
  const BrokerCard& card;
  Applier& applier;
  Belonging& belonging;
  Replica& replica;
  EtcdClient& etcd;
  Peers& peers;
  Uplink& uplink;
  repair::Integrity& integrity;
  Span moved_at = 0;  // when the record in etcd was last seen to change; 0: never
  Time leads_since = 0;
  std::string notice = {};  // about the quarantined store
};

// The cluster as one broker sees it, in words and figures.
struct ClusterView {
  v1::Cluster cluster;
  v1::ClusterBroker::Role role = v1::ClusterBroker::ROLE_WAITS;
  // What keeps this broker from leading or following; empty: nothing.
  std::string problem;
  // What callers are told while no engine runs here: NotLeader (common/status_details.h).
  absl::Status refusal;
  ClusterDoor::Leader leader;
  uint64_t applied_sequence = 0;  // the last commit in the store
  // On the leader: the followers that could lead as well as it does.
  std::vector<std::string> equals;
  EtcdFigures etcd;
  Span assessed_at = 0;
  uint64_t log_base = 0;  // the replication log has only later entries
  struct PeerCompaction {
    std::string broker;
    bool connected = false;
    std::string report;  // a serialized penstock.v1.ReplicaCompaction
  };
  std::vector<PeerCompaction> compactions;
};

ClusterView Describe(const MemberParts& parts, Span now);

// Another broker leads, and has given a sign of life just now.
bool AnotherLeads(const MemberParts& parts, Span now);
// The last commit of this broker that a caller or a worker may have been told of.
CommitId LastAcknowledged(const Replica& replica);
// "commit 7", "commits 7 to 12": those of the record that the log lacks.
std::string MissingCommits(const ClusterRecord& record, const EntryLog& log, uint64_t applied);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_CLUSTER_VIEW_H_

#ifndef PENSTOCK_BROKER_CLUSTER_HEALTH_ASSESSOR_H_
#define PENSTOCK_BROKER_CLUSTER_HEALTH_ASSESSOR_H_

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/cluster/cluster_view.h"
#include "broker/cluster/health/differences.h"
#include "broker/cluster/wire.h"

namespace penstock::broker::etcd {
struct Snapshot;
}

namespace penstock::broker::health {

// What all partitions of a broker share. Neither is null.
struct LocalState {
  std::shared_ptr<const etcd::Snapshot> etcd;
  std::shared_ptr<const std::string> settings;  // a serialized wire::Settings
  std::vector<std::string> notices = {};        // what a follower reports for the cluster's status
};

// Decides whether a partition has a leader and survives the failure of any one machine. Followers report their
// settings and their view of etcd; the leader replies with its problems, so that no broker's view is green alone.
// Its findings never affect replication. Runs on the member's thread.
class Assessor {
 public:
  Assessor(const MemberParts& parts, std::function<LocalState()> local) : parts_(parts), local_(std::move(local)) {}

  // Adds its findings to the result of Describe.
  ClusterView Assess(ClusterView view, Span now);

  // On a follower.
  void FillReport(wire::FromFollower::Report* report) const;
  void OnAssessment(const wire::FromLeader::Assessment& assessment, Span now);
  // On the leader. Returns the reply, if there is one.
  std::optional<wire::FromLeader> OnReport(const wire::FromFollower::Report& report);

 private:
  void AddRedundancy(const etcd::Snapshot& etcd, bool on_loopback, Span now, v1::Cluster* cluster) const;
  void AddMisplacedQueues(Span now, v1::Cluster* cluster);
  void AddReports(const std::string& own_settings, Span now, v1::Cluster* cluster);
  void AddLeadersAssessment(Span now, v1::Cluster* cluster);

  const MemberParts& parts_;
  const std::function<LocalState()> local_;
  std::vector<std::string> etcd_problems_;
  std::map<BrokerId, wire::FromFollower::Report> reports_;
  SettingsByBroker compared_;
  Differences differences_;                  // of compared_
  wire::FromLeader::Assessment assessment_;  // made or received last
  std::vector<std::string> misplaced_;
  uint64_t misplaced_epoch_ = 0;
  Span misplaced_at_ = 0;
  Span received_at_ = 0;
};

// `view`, with a problem added if the member's thread has stopped updating it.
std::shared_ptr<const ClusterView> FlagIfStale(std::shared_ptr<const ClusterView> view, Span now);

}  // namespace penstock::broker::health

#endif  // PENSTOCK_BROKER_CLUSTER_HEALTH_ASSESSOR_H_

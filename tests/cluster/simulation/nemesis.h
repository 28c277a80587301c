#ifndef PENSTOCK_TESTS_CLUSTER_SIMULATION_NEMESIS_H_
#define PENSTOCK_TESTS_CLUSTER_SIMULATION_NEMESIS_H_

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "tests/cluster/simulation/sim_cluster.h"

namespace penstock::broker::cluster_sim {

// Injects faults and ill-timed operator commands, always leaving one intact replica.
class Nemesis {
 public:
  Nemesis(SimCluster& cluster, uint64_t seed);

  // From `when` on, the next record of this kind that a broker reads is corrupt.
  void Target(std::string_view kind, Span when) { targets_[kind] = when; }
  void ClearTargets() { targets_.clear(); }

  // One random fault or command. Earlier faults may be healed first.
  void Inject();
  // Heals everything, and does what docs/operations/cluster-recovery.md says. Call it until the cluster has recovered.
  void Heal();
  // Why the last rebuild was refused.
  const absl::Status& refusal() const { return refusal_; }

 private:
  // A world has one of these, because together they can destroy the only copy of a commit.
  enum class Risk : uint8_t { kLostDisk, kOneCopy, kForgottenBroker };

  int AnyBroker() { return static_cast<int>(random_.Below(SimCluster::kBrokers)); }
  bool MayCorrupt(int broker);
  void Corrupt(int broker, const RecordKey& key);
  void CorruptAnyRecord(int broker);
  void RollBackEtcd();
  void AdvanceStaleLeader();
  void LoseDisk(int broker);
  void TakeRisk(int broker);
  void TryRebuild();

  SimCluster& cluster_;
  SimRandom random_;
  const Risk risk_;
  bool risk_taken_ = false;
  int stale_step_;  // of AdvanceStaleLeader; 0: it is not running
  int stale_broker_ = 0;
  std::map<std::string_view, Span> targets_;
  std::vector<std::pair<ClusterRecord, int64_t>> backups_;  // of etcd, with the revision
  absl::Status refusal_;
};

}  // namespace penstock::broker::cluster_sim

#endif  // PENSTOCK_TESTS_CLUSTER_SIMULATION_NEMESIS_H_

#ifndef PENSTOCK_TESTS_CLUSTER_SIMULATION_ENGINE_HOST_H_
#define PENSTOCK_TESTS_CLUSTER_SIMULATION_ENGINE_HOST_H_

#include <functional>
#include <memory>

#include "tests/cluster/simulation/sim_cluster.h"
#include "tests/simulation/sim_world.h"

namespace penstock::broker::cluster_sim {

// Runs the engine of a SimWorld on the broker that holds the newest term. Mirrors ClusterKeeper and Term::Log.
class EngineHost final : public SimBackend {
 public:
  EngineHost(SimWorld& world, SimCluster& cluster);

  // An engine runs on the leader, and is not about to stop.
  bool serves() const { return engine_.up() && !term_->recalled && cluster_.leader() == host_; }
  // The run goes on after that, so that the history checker shows the consequences.
  bool committed_after_failed_read() const { return committed_after_failed_read_; }

  SimStore& store() override { return cluster_.node(host_).store->data(); }
  const StoreReader& reader() override { return *cluster_.node(host_).checked; }
  void Replicate(const CoreBatch& batch, std::function<void()> done) override;

  absl::StatusOr<uint64_t> Begin(const Applied&, Time) override { return term_->epoch; }
  absl::Status Commit(const CoreBatch& batch, Written* written) override;
  void OnUnreadable(std::string_view what) override { integrity().OnInconsistency(what); }
  absl::Duration UntilRest() const override { return absl::InfiniteDuration(); }
  absl::Status Rest() override { return absl::OkStatus(); }
  bool owes_rest() const override { return false; }

 private:
  repair::Integrity& integrity() { return *cluster_.node(host_).integrity; }
  void OnTurn(int broker);
  void EndEngine();
  void CommitOnStaleBranch(int broker, SimTerm& term);

  SimLoop& loop_;
  SimBroker& engine_;
  SimCluster& cluster_;
  SimRandom random_;
  const bool stale_leaders_acknowledge_;
  int host_ = 0;
  std::shared_ptr<SimTerm> term_;
  uint64_t requests_ = 0;
  absl::Status outcome_;
  bool committed_after_failed_read_ = false;
};

}  // namespace penstock::broker::cluster_sim

#endif  // PENSTOCK_TESTS_CLUSTER_SIMULATION_ENGINE_HOST_H_

#ifndef PENSTOCK_TESTS_CLUSTER_SIMULATION_SIM_CLUSTER_H_
#define PENSTOCK_TESTS_CLUSTER_SIMULATION_SIM_CLUSTER_H_

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>

#include "broker/cluster/disk_space.h"
#include "broker/cluster/peers.h"
#include "broker/cluster/repair/succession.h"
#include "tests/cluster/cluster_world.h"
#include "tests/cluster/simulation/commit_tree.h"
#include "tests/cluster/simulation/faulty_store.h"

namespace penstock::broker::cluster_sim {

// The counterpart of broker/cluster/term.h, without threads.
struct SimTerm {
  enum class Use : uint8_t { kOffered, kInUse, kOver };
  struct Request {
    std::optional<Entry> entry;  // nullopt: a confirmation
    bool acknowledges = false;
  };

  uint64_t epoch = 0;
  bool stale = false;  // its history lacks an acknowledged commit
  Use use = Use::kOffered;
  bool recalled = false;
  bool ended = false;
  bool read_failed = false;  // according to the store itself
  std::optional<Request> request;
  bool submitted = false;  // the replica has the request
  std::function<void(absl::Status)> done;

  void Answer(const absl::Status& status) {
    if (done) std::exchange(done, nullptr)(status);
  }
  void Recall() {
    recalled = true;
    if (use == Use::kOffered) use = Use::kOver;
  }
  void End() {
    Recall();
    ended = true;
    Answer(absl::AbortedError("the term has ended"));
  }
};

// A ClusterWorld whose brokers have stores. It connects the real Replica, Peers, Integrity, checked store and
// PlanTerm as broker/cluster does. The comments name the function that each part mirrors, and must be changed with.
class SimCluster final : public ClusterWorld {
 public:
  // What lives as long as the store is open.
  struct MemberState {
    std::shared_ptr<SimTerm> term;
    bool fed = false;
    BrokerId leader;
    Span report_at = 0;
    std::array<Span, kBrokers> heard = {};  // when each broker's latest message was sent
    std::unique_ptr<Peers> peers;           // a follower's life identifies its stream
    std::map<BrokerId, StoreHealth> reported_health;
    uint64_t judged_request = 0;
    uint64_t fetch = 0;  // identifies the running fetch
    Span fetch_at = 0;
    bool suspects_leader = false;
    bool fetch_failed = false;
    bool avoids_replay = false;
    Span next_handover = 0;
  };
  struct Node {
    // On disk:
    std::unique_ptr<FaultyStore> store;
    uint64_t durable = 0;  // the store is synced up to here
    ClusterRecord noted;
    bool marked_corrupt = false;
    // In memory:
    std::unique_ptr<repair::Integrity> integrity;
    std::unique_ptr<Store> checked;
    DiskGauge gauge;
    DiskLevel disk = DiskLevel::kRoomy;
    bool awaits_space = false;  // the process runs, but has closed its store
    MemberState member;
  };
  struct Hooks {
    std::function<void(int broker)> on_turn;
    std::function<void(int broker)> on_stop;
    std::function<void(int broker, Span until)> on_pause;
    std::function<void(int broker, const RecordKey&)> before_read;
  };

  // `keep_log`: in commits. All hooks must be set before the loop runs.
  SimCluster(SimLoop& loop, uint64_t seed, uint64_t keep_log);

  Hooks& hooks() { return hooks_; }
  Node& node(int broker) { return nodes_[static_cast<size_t>(broker)]; }
  const MemoryLog& log(int broker) { return *Of(broker).log; }
  BrokerId id(int broker) { return Of(broker).id; }
  bool responds(int broker) { return replica(broker) != nullptr && now() >= Of(broker).paused_until; }
  void Wake(int broker) {
    In(broker, Of(broker).life, now(), [](Broker&) {});
  }
  // Counts an event, and prints it if PENSTOCK_TRACE is set.
  void Count(const std::string& event, int broker = kNobody);
  std::string Describe();

  // --- faults ---
  void Start(int broker) override;
  void PowerOff(int broker) override;
  void Pause(int broker, Span time) override;
  void Scrub(int broker);

  // --- disks: cluster_disks.cc ---
  static constexpr Span kWatermark = 3 * kSecond;
  static constexpr Span kLargeDisk = kHour;
  enum class Trend : uint8_t { kGrows, kShrinks, kPurged };
  void SetDiskSize(int broker, Span size) { disk_sizes_[static_cast<size_t>(broker)] = size; }
  void SetBacklogTrend(Trend trend) { trend_ = trend; }
  // A defect, to test the oracle.
  void IgnoreFollowersDisks() { ignores_followers_disks_ = true; }
  // The backlog is gone and two replicas are in sync, so a third must recover from a full disk without help,
  // unless its log ends with an entry that was never committed.
  bool CanFreeSpace();

  // --- the oracle: cluster_oracle.cc ---
  // Whether a broker other than `except` has an intact store from which the cluster can recover.
  bool HasIntactReplica(int except);
  bool HasSynced(int broker, const CommitId& commit);
  // Restores or wipes etcd. Does nothing if the result would be outside the guarantees (README.md).
  void RollBack(const std::optional<ClusterRecord>& backup, int64_t revision);
  // From a rollback until all brokers share one history again.
  bool rolled_back() const { return before_rollback_.has_value(); }
  const CommitId& last_acknowledged() const { return last_acknowledged_; }
  // A stale leader has acknowledged a commit.
  bool diverged() const { return diverged_; }
  void AcceptLoss() { loss_accepted_ = true; }
  // All brokers run, are intact, and have applied the last commit.
  bool Converged();

 private:
  enum class Replacement : uint8_t { kCatchUp, kRepair, kReset, kDiscard };

  // sim_cluster.cc
  void NewDisk(int broker) override;
  void Stop(int broker, uint64_t unsynced_kept) override;
  void Turn(int broker) override;
  void SetStore(int broker, std::unique_ptr<FaultyStore> store);
  void ResetLog(int broker, const CommitId& base);
  void Open(int broker);
  void Replace(int broker, std::unique_ptr<FaultyStore> store, Replacement replacement);
  // These three return false if they have replaced the store.
  bool NoteRecord(int broker);
  bool TendTerm(int broker);
  bool StepAside(int broker, const repair::TermPlan& plan);
  void ApplyLog(int broker);
  void TrimLog(int broker);

  // cluster_links.cc
  void Step(int broker);
  void Link(int from, int to, const std::function<void()>& arrive);
  void TendUplink(int broker);
  void OnProgress(int leader, int follower, const Progress& progress);
  void SendVerdict(int leader, uint64_t stream, wire::FromLeader::Verdict verdict);
  void OnLeader(int follower, Followers::Follower::State verdict);
  bool PrefersCopy(int follower);
  void Fetch(int follower, int leader);
  void OnFailedFetch(int follower, const absl::Status& status);
  absl::StatusOr<std::shared_ptr<FaultyStore>> SendCopy(int leader, int follower);

  // cluster_disks.cc
  Span Backlog(const CommitId& commit) const;
  Span DiskSize(int broker) const { return disk_sizes_[static_cast<size_t>(broker)]; }
  Span UsedSpace(int broker) { return Backlog(log(broker).last()); }
  // After the commit that the leader is about to make.
  Span NextBacklog(int leader);
  void OnFullDisk(int broker);
  void AskToDiscard(int follower, int leader, bool is_closed, const std::function<bool()>& still_waits);
  void Discard(int broker, const ClusterRecord& record, bool is_closed);

  // cluster_oracle.cc
  void JudgeChange(const ClusterRecord& change) override;
  void JudgeRequest(int broker, const RecordRequest& request);
  void JudgeTurn(int broker);
  void JudgeAcknowledgement(const SimTerm& term, const CommitId& commit);
  bool IsIntact(int broker) {
    return node(broker).store->intact() && !node(broker).marked_corrupt &&
           node(broker).integrity->health() == StoreHealth::kIntact;
  }
  bool CanRecoverFrom(int broker);

  const uint64_t keep_log_;
  const bool traces_;
  Hooks hooks_;
  std::array<Node, kBrokers> nodes_;
  CommitTree tree_;
  CommitId last_acknowledged_;
  std::optional<CommitId> before_rollback_;  // the record's last commit
  bool diverged_ = false;
  bool loss_accepted_ = false;
  std::array<Span, kBrokers> disk_sizes_ = {kLargeDisk, kLargeDisk, kLargeDisk};
  std::unordered_map<uint64_t, Span> backlog_;  // by the hash of a commit
  Trend trend_ = Trend::kPurged;
  Span last_batch_at_ = 0;
  uint32_t least_copies_ = 2;  // with which the backlog has grown
  bool ignores_followers_disks_ = false;
};

}  // namespace penstock::broker::cluster_sim

#endif  // PENSTOCK_TESTS_CLUSTER_SIMULATION_SIM_CLUSTER_H_

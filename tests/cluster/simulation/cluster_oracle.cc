// The invariants of a SimCluster and the limits of its faults. Both go by what the disks really hold.

#include <algorithm>

#include "tests/cluster/simulation/sim_cluster.h"

namespace penstock::broker::cluster_sim {

bool SimCluster::HasSynced(int broker, const CommitId& commit) {
  return tree_.Contains(log(broker).At(log(broker).synced()), commit);
}

bool SimCluster::CanRecoverFrom(int broker) {
  if (!IsIntact(broker) || node(broker).noted.cluster == 0) return false;
  if (before_rollback_ && !HasSynced(broker, *before_rollback_)) return false;
  for (int other = 0; other < kBrokers; ++other) {
    if (log(other).base().sequence > node(broker).durable) return false;
    // An operator has given up a broker that was forgotten.
    const Replica* const running = replica(other);
    const auto& cards = running != nullptr && running->led_epoch() != 0 ? running->brokers() : record_.brokers;
    if (std::none_of(cards.begin(), cards.end(), [&](const BrokerCard& card) { return card.id == id(broker); }))
      return false;
  }
  return true;
}

bool SimCluster::HasIntactReplica(int except) {
  for (int broker = 0; broker < kBrokers; ++broker) {
    if (broker != except && CanRecoverFrom(broker)) return true;
  }
  return false;
}

void SimCluster::RollBack(const std::optional<ClusterRecord>& backup, int64_t revision) {
  // A log's last entry alone does not prove that a record is old.
  if (rolled_back() ||
      (backup && backup->last != record_.last && backup->last.sequence + 2 > last_acknowledged_.sequence))
    return;
  before_rollback_ = record_.last;
  if (!HasIntactReplica(kNobody)) return before_rollback_.reset();
  RestoreEtcd(backup, revision);
  Count(backup ? "etcd restores" : "etcd wipes");
}

bool SimCluster::Converged() {
  for (int broker = 0; broker < kBrokers; ++broker) {
    if (!responds(broker) || !IsIntact(broker) || log(broker).At(applied(broker)) != record_.last) return false;
  }
  return !rolled_back() && leader() != kNobody && record_.copies == 2 && record_.brokers.size() == kBrokers;
}

void SimCluster::JudgeTurn(int broker) {
  Expect(node(broker).integrity->health() == StoreHealth::kIntact || node(broker).store->was_corrupted(),
         "no store is called corrupt without a cause");
  if (!before_rollback_ || record_.halt != Halt::kNone || last_acknowledged_.sequence <= before_rollback_->sequence)
    return;
  for (int each = 0; each < kBrokers; ++each) {
    if (replica(each) == nullptr || replica(each)->watch().state() != RecordWatch::State::kKnown ||
        !HasSynced(each, last_acknowledged_))
      return;
  }
  before_rollback_.reset();
  diverged_ = loss_accepted_ = false;
  Count("recoveries from a rollback");
}

void SimCluster::JudgeAcknowledgement(const SimTerm& term, const CommitId& commit) {
  if (term.stale) {
    diverged_ = true;
  } else if (tree_.Contains(commit, last_acknowledged_)) {
    last_acknowledged_ = commit;
    ++seen_["acknowledged commits"];
  } else {
    Expect(tree_.Contains(last_acknowledged_, commit), "all acknowledged commits form one history");
  }
}

void SimCluster::JudgeRequest(int broker, const RecordRequest& request) {
  MemberState& member = node(broker).member;
  if (!request.change || std::exchange(member.judged_request, request.number) == request.number) return;
  const Replica& own = *replica(broker);
  if (own.led_epoch() == 0 || node(broker).marked_corrupt || request.change->last == own.record().last) return;
  for (const BrokerId holder : request.change->holders) {
    Expect(member.reported_health[holder] == StoreHealth::kIntact, "a corrupt follower does not count as a copy");
  }
}

void SimCluster::JudgeChange(const ClusterRecord& change) {
  Expect(!change.data_loss, "no record is skipped while an intact replica exists");
  if (change.halt != Halt::kNone) {
    Count("halts", std::stoi(change.halted_by));
    return Expect(rolled_back(), "the cluster is never halted without a cause");
  }
  if (change.beat == 0) Count("claims", Find(change.leader));
  const bool rebuilds = rolled_back() && change.beat == 0 && (revision_ == 0 || record_.halt != Halt::kNone);
  if (rebuilds) {
    Count(loss_accepted_ ? "rebuilds with --accept-loss" : "rebuilds", Find(change.leader));
    Expect(tree_.Contains(change.last, last_acknowledged_), "a rebuild keeps all acknowledged commits");
    Expect(!diverged_ || loss_accepted_, "a diverged cluster is rebuilt only with --accept-loss");
  }
  if (rolled_back()) return;
  Expect(change.version() > record_.version(), "the record never goes back");
  Expect(tree_.Contains(change.last, record_.last) && tree_.Contains(change.last, last_acknowledged_),
         "no commit that counts is discarded");
  if (change.last == record_.last) return;
  Expect(change.holders.size() >= change.copies, "the last commit has its copies");
  for (const BrokerId holder : change.holders) {
    Expect(Find(holder) == kNobody || HasSynced(Find(holder), change.last), "holders have the last commit on disk");
  }
}

}  // namespace penstock::broker::cluster_sim

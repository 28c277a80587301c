#include "tests/cluster/simulation/nemesis.h"

#include <algorithm>
#include <iterator>

#include "tests/cluster/random_faults.h"
#include "tests/cluster/simulation/cluster_admin.h"
#include "tests/cluster/simulation/record_kinds.h"

namespace penstock::broker::cluster_sim {

Nemesis::Nemesis(SimCluster& cluster, uint64_t seed)
    : cluster_(cluster),
      random_(~seed * 5),
      risk_(static_cast<Risk>(seed % 3)),
      stale_step_(risk_ != Risk::kForgottenBroker && random_.OneIn(2) ? 1 : 0) {
  cluster_.hooks().before_read = [this](int broker, const RecordKey& key) {
    const auto target = targets_.find(KindOf(key.first, key.second));
    if (target == targets_.end() || cluster_.now() < target->second || stale_step_ != 0 ||
        !cluster_.node(broker).store->intact() || !MayCorrupt(broker))
      return;
    targets_.erase(target);
    Corrupt(broker, key);
  };
}

bool Nemesis::MayCorrupt(int broker) {
  return cluster_.node(broker).noted.cluster != 0 && cluster_.HasIntactReplica(broker);
}

void Nemesis::Corrupt(int broker, const RecordKey& key) {
  using Corruption = FaultyStore::Corruption;
  const bool fails = random_.OneIn(2);
  cluster_.node(broker).store->Corrupt(key, fails ? Corruption::kFailedRead : Corruption::kWrongChecksum);
  cluster_.Count(fails ? "unreadable records" : "flipped bits", broker);
}

void Nemesis::CorruptAnyRecord(int broker) {
  if (!MayCorrupt(broker)) return;
  FaultyStore& store = *cluster_.node(broker).store;
  std::map<std::string_view, std::vector<RecordKey>> by_kind;
  for (const auto& [key, value] : ContentsOf(store.data())) by_kind[KindOf(key.first, key.second)].push_back(key);
  if (by_kind.empty() || random_.OneIn(4)) {
    store.MakeUnusable();
    return cluster_.Count("unusable stores", broker);
  }
  Corrupt(broker,
          random_.Pick(std::next(by_kind.begin(), static_cast<ptrdiff_t>(random_.Below(by_kind.size())))->second));
}

void Nemesis::RollBackEtcd() {
  if (random_.OneIn(3)) return cluster_.RollBack(std::nullopt, 0);
  const auto& [record, revision] = random_.Pick(backups_);
  cluster_.RollBack(record, revision);
}

// Random faults rarely add up to this: a broker has been down since etcd's backup, and starts first after the restore.
// It can commit with a peer that has a new disk, or after `copies 1`.
void Nemesis::AdvanceStaleLeader() {
  const int peer = (stale_broker_ + 1) % SimCluster::kBrokers;
  switch (stale_step_++) {
    case 1:
      stale_broker_ = AnyBroker();
      return cluster_.Kill(stale_broker_);
    case 5:
      for (int broker = 0; broker < SimCluster::kBrokers; ++broker) cluster_.Kill(broker);
      if (risk_ == Risk::kLostDisk) LoseDisk(peer);
      cluster_.RollBack(backups_.front().first, backups_.front().second);
      if (risk_taken_) cluster_.Start(peer);
      return cluster_.Start(stale_broker_);
    case 8:
      return TakeRisk(stale_broker_);
    case 10:
      stale_step_ = 0;
      return;
    default:
      return;
  }
}

void Nemesis::LoseDisk(int broker) {
  if (cluster_.record().copies < 2 || !cluster_.HasIntactReplica(broker)) return;
  risk_taken_ = true;
  cluster_.LoseDisk(broker);
  cluster_.Count("lost disks", broker);
}

void Nemesis::TakeRisk(int broker) {
  if (risk_taken_) return;
  if (risk_ == Risk::kLostDisk) return LoseDisk(broker);
  const int leader = cluster_.leader();
  if (leader == SimCluster::kNobody || !cluster_.responds(leader)) {
    risk_taken_ = risk_ == Risk::kOneCopy && BeginAnew(cluster_, random_.Bits() | 1).ok();
    if (risk_taken_) cluster_.Count("begin --anew");
  } else if (risk_ == Risk::kOneCopy) {
    risk_taken_ = true;
    cluster_.replica(leader)->LowerCopies(1);
    cluster_.Count("copies 1", leader);
  } else if (broker != leader && !cluster_.node(leader).marked_corrupt && cluster_.HasIntactReplica(broker)) {
    risk_taken_ = true;
    cluster_.Kill(broker);
    cluster_.replica(leader)->Forget(cluster_.id(broker));
    cluster_.Count("forget", broker);
  }
}

void Nemesis::TryRebuild() {
  // After commits with one copy, the manual requires the last leader to answer.
  for (int broker = 0; risk_ == Risk::kOneCopy && risk_taken_ && broker < SimCluster::kBrokers; ++broker) {
    if (!cluster_.responds(broker)) return;
    const Replica::Trouble trouble = cluster_.replica(broker)->trouble(cluster_.now());
    if (trouble != Replica::Trouble::kRecordBehind && trouble != Replica::Trouble::kNoRecord) return;
  }
  refusal_ = Rebuild(cluster_);
  if (!absl::IsFailedPrecondition(refusal_)) return;
  cluster_.Count("refused rebuilds");
  // With as many empty logs as a commit has copies, the others cannot show that they have every commit. A broker may
  // still remember the single copy of a new cluster.
  uint32_t empty_logs = 0, copies = 2;
  for (int broker = 0; broker < SimCluster::kBrokers; ++broker) {
    empty_logs += cluster_.log(broker).last().sequence == 0;
    const ClusterRecord& noted = cluster_.node(broker).noted;
    if (noted.cluster != 0) copies = std::min(copies, noted.copies);
  }
  if (!cluster_.diverged() && empty_logs < copies) return;
  for (int broker = 0; broker < SimCluster::kBrokers; ++broker) {
    if (cluster_.HasSynced(broker, cluster_.last_acknowledged()) && Rebuild(cluster_, std::to_string(broker)).ok())
      return cluster_.AcceptLoss();
  }
}

void Nemesis::Inject() {
  if (!cluster_.rolled_back()) backups_.emplace_back(cluster_.record(), cluster_.revision());
  if (stale_step_ != 0) return AdvanceStaleLeader();
  if (!random_.OneIn(3)) TryRebuild();
  if (!random_.OneIn(3)) Mend(cluster_);
  const auto sometimes = [&](double percent) { return random_.OneIn(4) ? percent : 0; };
  cluster_.set_weather({sometimes(5), sometimes(10), sometimes(3), random_.OneIn(8) ? 30 * kMilli : 300});
  const int broker = AnyBroker();
  const uint64_t draw = random_.Below(16);
  if (draw < 3) return CorruptAnyRecord(broker);
  if (draw < 6) return cluster_.Scrub(broker);
  if (draw < 7) return RollBackEtcd();
  if (draw < 9) return TakeRisk(broker);
  bool has_lost_a_disk = true;  // Strike does not know which replicas are intact
  cluster_.Count(Strike(cluster_, random_, &has_lost_a_disk));
}

void Nemesis::Heal() {
  stale_step_ = 0;
  Mend(cluster_);
  cluster_.set_weather({});
  for (int broker = 0; broker < SimCluster::kBrokers; ++broker) cluster_.Scrub(broker);
  // Brokers have to stop a stale leader by themselves.
  if (cluster_.leader() == SimCluster::kNobody) TryRebuild();
}

}  // namespace penstock::broker::cluster_sim

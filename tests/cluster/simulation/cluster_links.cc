// The streams and store copies between the brokers of a SimCluster.

#include <utility>

#include "broker/storage/applied.h"
#include "tests/cluster/simulation/sim_cluster.h"

namespace penstock::broker::cluster_sim {

// A stream connects two processes, and never delivers a message after a later one.
void SimCluster::Link(int from, int to, const std::function<void()>& arrive) {
  Carry(from, to, [&](Span when) {
    In(to, Of(to).life, when, [this, from, to, arrive, life = Of(from).life, sent = now()](Broker&) {
      Span& heard = node(to).member.heard[static_cast<size_t>(from)];
      if (life != Of(from).life || sent < heard) return;
      heard = sent;
      arrive();
    });
  });
}

// Member::Step, Member::OnLeader
void SimCluster::Step(int broker) {
  TendUplink(broker);
  Replica::Output output = replica(broker)->Step(now(), 0);
  for (const Entries& entries : output.entries) {
    const int to = Find(entries.to);
    Link(broker, to, [this, broker, to, entries] {
      if (node(to).member.leader != id(broker)) return;
      OnLeader(to, Followers::Follower::State::kFollows);
      node(to).member.fed |= entries.epoch == replica(to)->record().epoch && log(to).Has(entries.before);
      replica(to)->OnEntries(entries, now());
    });
  }
  if (output.progress) {
    const int to = Find(output.progress->to);
    Link(broker, to, [this, broker, to, progress = *output.progress] { OnProgress(to, broker, progress); });
  }
  if (output.requests.empty()) return;
  for (const RecordRequest& request : output.requests) JudgeRequest(broker, request);
  Send(broker, {std::move(output.requests), {}, {}});
}

// Uplink::Tend, Member::Report, Peers::TakeReport
void SimCluster::TendUplink(int broker) {
  MemberState& member = node(broker).member;
  const Replica& own = *replica(broker);
  const ClusterRecord& found = own.watch().found();
  const BrokerId named = found.leader == id(broker) || found.halt != Halt::kNone ? BrokerId() : found.leader;
  if (std::exchange(member.leader, named) != named) {
    member.fetch = 0;
    member.suspects_leader = false;
    member.report_at = member.fetch_at = now();
  }
  if (now() < member.report_at) return;
  member.report_at = now() + 250 * kMilli;
  const int to = Find(named);
  Link(broker, to,
       [this, to, card = own.options().card, cluster = found.cluster, stale = own.sees_rollback() ? found.epoch : 0] {
         if (cluster != replica(to)->record().cluster) return;
         node(to).member.peers.insert(card.id);
         replica(to)->OnStaleEpoch(stale, now());
         if (replica(to)->led_epoch() != 0) replica(to)->Meet(card);
       });
}

// Peers::TakeProgress
void SimCluster::OnProgress(int leader, int follower, const Progress& progress) {
  if (!node(leader).member.peers.contains(progress.from)) return;
  replica(leader)->OnProgress(progress, now());
  const Followers::Follower* const known = replica(leader)->follower(progress.from);
  if (known == nullptr || progress.epoch != replica(leader)->led_epoch()) return;
  node(leader).member.reported_health[progress.from] = progress.health;
  if (known->state == Followers::Follower::State::kFollows) return;
  Link(leader, follower, [this, leader, follower, verdict = known->state] {
    if (node(follower).member.leader == id(leader)) OnLeader(follower, verdict);
  });
}

// Uplink::OnHeard
void SimCluster::OnLeader(int follower, Followers::Follower::State verdict) {
  using Verdict = Followers::Follower::State;
  Node& self = node(follower);
  const RecordWatch& watch = replica(follower)->watch();
  const bool may_copy = watch.state() == RecordWatch::State::kKnown && watch.found().cluster == self.noted.cluster;
  const bool needs_repair = verdict == Verdict::kFollows && self.integrity->health() != StoreHealth::kIntact;
  if (!may_copy || (verdict != Verdict::kNeedsCopy && !needs_repair)) {
    self.member.fetch = 0;
  } else if (self.member.fetch == 0 && now() >= self.member.fetch_at) {
    Fetch(follower, Find(self.member.leader));
  }
}

// Member::SendCopy
absl::StatusOr<std::shared_ptr<FaultyStore>> SimCluster::SendCopy(int leader, int follower) {
  Node& source = node(leader);
  if (!responds(leader) || cut_[static_cast<size_t>(follower)][static_cast<size_t>(leader)] ||
      source.noted.cluster != node(follower).noted.cluster) {
    return absl::UnavailableError("the leader cannot be reached");
  }
  if (node(follower).member.suspects_leader && !source.store->Verify().ok()) {
    source.integrity->Report(StoreHealth::kCorrupt, "found in a copy");
  }
  if (source.integrity->health() != StoreHealth::kIntact) return absl::FailedPreconditionError("the leader is corrupt");
  return std::shared_ptr<FaultyStore>(source.store->Copy());
}

// StoreFetch, Uplink::LookAtFetch
void SimCluster::Fetch(int follower, int leader) {
  const uint64_t fetch = node(follower).member.fetch = random_.Bits() | 1;
  const auto copy = SendCopy(leader, follower);
  In(follower, Of(follower).life, now() + random_.About(300 * kMilli), [this, follower, fetch, copy](Broker&) {
    MemberState& member = node(follower).member;
    if (member.fetch != fetch) return;
    member.fetch = 0;
    const absl::Status status = copy.ok() ? (*copy)->Verify() : copy.status();
    if (status.ok() && ReadApplied(**copy, 0).value().sequence >= log(follower).base().sequence) {
      const bool repairs = node(follower).integrity->health() != StoreHealth::kIntact;
      return Replace(follower, (*copy)->Copy(), repairs ? Replacement::kRepair : Replacement::kCatchUp);
    }
    const bool is_corrupt = repair::IsCorruption(status);
    Count(is_corrupt ? "corrupt copies rejected" : "failed copies", follower);
    member.fetch_at = is_corrupt && !member.suspects_leader ? now() : now() + 5 * kSecond;
    member.suspects_leader |= is_corrupt;
  });
}

}  // namespace penstock::broker::cluster_sim

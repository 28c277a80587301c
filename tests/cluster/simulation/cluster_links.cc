// The streams and store copies between the brokers of a SimCluster.

#include <algorithm>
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
      if ((node(to).member.fetch != 0 || node(to).member.fetch_failed) && PrefersCopy(to)) return;
      const auto overflows = [&](const Entry& entry) { return Backlog(entry.id) > DiskSize(to); };
      if (log(to).Has(entries.before) && std::ranges::any_of(entries.entries, overflows)) return OnFullDisk(to);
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

// Uplink::Tend, Member::Report
void SimCluster::TendUplink(int broker) {
  MemberState& member = node(broker).member;
  const Replica& own = *replica(broker);
  const ClusterRecord& found = own.watch().found();
  const BrokerId named = found.leader == id(broker) || found.halt != Halt::kNone ? BrokerId() : found.leader;
  if (std::exchange(member.leader, named) != named) {
    member.fetch = 0;
    member.suspects_leader = member.fetch_failed = false;
    member.report_at = member.fetch_at = now();
  }
  if (now() < member.report_at) return;
  member.report_at = now() + 250 * kMilli;
  const int to = Find(named);
  wire::FromFollower message;
  wire::FromFollower::Report& report = *message.mutable_report();
  report.set_cluster(found.cluster);
  ToWire(own.options().card, report.mutable_card());
  report.set_format(own.options().format);
  report.set_short_of_space(node(broker).disk >= DiskLevel::kShort);
  report.set_recently_short(node(broker).disk >= DiskLevel::kRecentlyShort);
  if (own.sees_rollback()) report.set_stale_epoch(found.epoch);
  Link(broker, to, [this, broker, to, message] {
    if (node(broker).awaits_space) return;  // its stream has ended
    node(to).member.peers->OnMessage(Of(broker).life, message, 0, applied(to), now());
  });
}

void SimCluster::OnProgress(int leader, int follower, const Progress& progress) {
  MemberState& member = node(leader).member;
  wire::FromFollower message;
  ToWire(progress, message.mutable_progress());
  member.peers->OnMessage(Of(follower).life, message, 0, applied(leader), now());
  const Peers::Peer* const peer = member.peers->Find(progress.from, now());
  if (peer != nullptr && peer->stream == Of(follower).life && progress.epoch == replica(leader)->led_epoch()) {
    member.reported_health[progress.from] = progress.health;
  }
}

void SimCluster::SendVerdict(int leader, uint64_t stream, wire::FromLeader::Verdict verdict) {
  using State = Followers::Follower::State;
  const State state = verdict == wire::FromLeader::VERDICT_NEEDS_COPY ? State::kNeedsCopy : State::kForeign;
  for (int follower = 0; follower < kBrokers; ++follower) {
    if (Of(follower).life != stream) continue;
    Link(leader, follower, [this, leader, follower, state] {
      if (node(follower).member.leader == id(leader)) OnLeader(follower, state);
    });
  }
}

// Uplink::OnHeard
void SimCluster::OnLeader(int follower, Followers::Follower::State verdict) {
  using Verdict = Followers::Follower::State;
  Node& self = node(follower);
  const RecordWatch& watch = replica(follower)->watch();
  const bool may_copy = watch.state() == RecordWatch::State::kKnown && watch.found().cluster == self.noted.cluster;
  const bool wants_copy =
      verdict == Verdict::kFollows && (self.integrity->health() != StoreHealth::kIntact || PrefersCopy(follower));
  if (!may_copy || (verdict != Verdict::kNeedsCopy && !wants_copy)) {
    self.member.fetch = 0;
    self.member.fetch_failed = false;
  } else if (self.member.fetch == 0 && now() >= self.member.fetch_at) {
    Fetch(follower, Find(self.member.leader));
  }
}

// Uplink::PrefersCopy
bool SimCluster::PrefersCopy(int follower) {
  return node(follower).member.avoids_replay && replica(follower)->watch().found().last.sequence > 0 &&
         log(follower).last().sequence == 0 && node(follower).integrity->health() == StoreHealth::kIntact;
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
  const auto still_waits = [this, follower, fetch] { return node(follower).member.fetch == fetch; };
  In(follower, Of(follower).life, now() + random_.About(300 * kMilli), [=, this](Broker&) {
    if (!still_waits()) return;
    const absl::Status status = copy.ok() ? (*copy)->Verify() : copy.status();
    if (!status.ok()) return OnFailedFetch(follower, status);
    const Applied last = ReadApplied(**copy, 0).value();
    const bool repairs = node(follower).integrity->health() != StoreHealth::kIntact;
    if (const Span size = Backlog({last.sequence, last.epoch, last.hash});
        size > DiskSize(follower) - UsedSpace(follower)) {
      Count("copies that do not fit", follower);
      if (size < DiskSize(follower)) AskToDiscard(follower, leader, /*is_closed=*/false, still_waits);
      return In(follower, Of(follower).life, now() + kSecond, [=, this](Broker&) {
        if (still_waits()) OnFailedFetch(follower, absl::ResourceExhaustedError("the copy does not fit"));
      });
    }
    if (last.sequence < log(follower).base().sequence)
      return OnFailedFetch(follower, absl::UnavailableError("too old"));
    Replace(follower, (*copy)->Copy(), repairs ? Replacement::kRepair : Replacement::kCatchUp);
  });
}

void SimCluster::OnFailedFetch(int follower, const absl::Status& status) {
  MemberState& member = node(follower).member;
  const bool is_corrupt = repair::IsCorruption(status);
  Count(is_corrupt ? "corrupt copies rejected" : "failed copies", follower);
  member.fetch = 0;
  member.fetch_at = is_corrupt && !member.suspects_leader ? now() : now() + 5 * kSecond;
  member.fetch_failed = true;
  if (absl::IsFailedPrecondition(status) || (is_corrupt && member.suspects_leader)) member.avoids_replay = false;
  member.suspects_leader |= is_corrupt;
}

}  // namespace penstock::broker::cluster_sim

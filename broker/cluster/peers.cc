#include "broker/cluster/peers.h"

#include <algorithm>
#include <tuple>
#include <utility>

namespace penstock::broker {
namespace {

// A follower closes its store and opens the copy within this time.
constexpr Span kKeepFor = kMinute;
// A broker with a full disk reports at least every 5 s, unless a broker that it asks first hangs.
constexpr Span kStoppedFor = 12 * kSecond;

}  // namespace

void Peers::OnMessage(uint64_t stream, const wire::FromFollower& message, Time wall, uint64_t applied, Span now) {
  Peer* const peer = message.has_report() ? TakeReport(stream, message.report(), wall, now) : OfStream(stream);
  if (peer == nullptr) return;
  peer->heard = now;
  if (message.has_progress()) TakeProgress(*peer, FromWire(message.progress(), peer->card.id), applied, now);
}

Peers::Peer* Peers::TakeReport(uint64_t stream, const wire::FromFollower::Report& report, Time wall, Span now) {
  if (report.cluster() != replica_.record().cluster) return nullptr;
  const BrokerCard card = FromWire(report.card());
  // On a new disk, the last leader finds its own address in the record.
  if (card == self_) return nullptr;
  const auto has_the_name = [&](const auto& other) {
    const Peer& peer = other.second;
    return peer.card.name == card.name && peer.card.address != card.address && Find(other.first, now) != nullptr;
  };
  if (card.name == self_.name || std::any_of(all_.begin(), all_.end(), has_the_name)) {
    Judge(stream, wire::FromLeader::VERDICT_NAME_TAKEN);
    return nullptr;
  }
  Peer& peer = all_[card.id];
  if (peer.level_at == 0) peer.level_at = now;
  peer.card = card;
  if (std::exchange(peer.stream, stream) != stream) {
    peer.caught_up = false;
    peer.next_mark.reset();
  }
  peer.version = report.version();
  peer.outdated = report.format() < replica_.options().format;
  peer.problem = report.problem();
  peer.warnings.assign(report.warnings().begin(), report.warnings().end());
  peer.notices.assign(report.notices().begin(), report.notices().end());
  peer.compaction = report.compaction();
  peer.short_of_space = report.short_of_space();
  peer.recently_short = report.short_of_space() || report.recently_short();
  peer.stopping = std::count(peer.warnings.begin(), peer.warnings.end(), kStoppingWarning) > 0;
  peer.clock_ahead = report.wall_micros() - wall;
  replica_.OnStaleEpoch(report.stale_epoch(), now);
  if (replica_.led_epoch() != 0) replica_.Meet(card);
  return &peer;
}

void Peers::TakeProgress(Peer& peer, Progress progress, uint64_t applied, Span now) {
  using Has = Followers::Follower::State;
  // A stream keeps the order of messages, so the follower has lost entries.
  if (const auto* before = replica_.follower(peer.card.id);
      before != nullptr && progress.synced.sequence < before->synced) {
    progress.missing = before->round;
  }
  replica_.OnProgress(progress, now);
  const Followers::Follower* const follower = replica_.follower(peer.card.id);
  if (follower == nullptr || progress.epoch != replica_.led_epoch()) return;
  if (follower->state != Has::kFollows) peer.caught_up = false;
  if (follower->state == Has::kForeign) return Judge(peer.stream, wire::FromLeader::VERDICT_FOREIGN);
  if (follower->state == Has::kNeedsCopy) {
    // One that has a problem fetches no copy now, unless the problem is its corrupt store.
    const bool fetches = peer.problem.empty() || progress.health != StoreHealth::kIntact;
    peer.keeps = fetches ? std::optional(peer.keeps.value_or(applied)) : std::nullopt;
    return Judge(peer.stream, wire::FromLeader::VERDICT_NEEDS_COPY);
  }
  const uint64_t last = replica_.record().last.sequence;
  if (peer.keeps) peer.keeps = follower->synced;
  if (!peer.next_mark || follower->synced >= last) peer.next_mark = {last, now};
  if (follower->synced < peer.next_mark->sequence) return;
  peer.level_at = peer.next_mark->newest_at;
  peer.caught_up = true;
  peer.next_mark = {last, now};
  peer.why_stopped.clear();
  if (now - peer.level_at < silence_) peer.keeps.reset();
}

void Peers::OnStopped(BrokerId id, std::string why, Span now) {
  Peer& peer = all_[id];
  peer.caught_up = false;
  peer.why_stopped = std::move(why);
  peer.stopped_at = now;
}

std::string Peers::WhyStopped(BrokerId id, Span now) const {
  const auto found = all_.find(id);
  if (found == all_.end() || Find(id, now) != nullptr || now - found->second.stopped_at >= kStoppedFor) return "";
  return found->second.why_stopped;
}

void Peers::Judge(uint64_t stream, wire::FromLeader::Verdict verdict) {
  wire::FromLeader message;
  message.set_verdict(verdict);
  send_(stream, std::move(message));
}

Peers::Peer* Peers::OfStream(uint64_t stream) {
  const auto found =
      std::find_if(all_.begin(), all_.end(), [&](const auto& peer) { return peer.second.stream == stream; });
  return found == all_.end() ? nullptr : &found->second;
}

void Peers::OnEnd(uint64_t stream) {
  if (Peer* const peer = OfStream(stream)) peer->stream = 0;
}

void Peers::SendEntries(const Entries& entries) {
  const auto found = all_.find(entries.to);
  if (found == all_.end() || found->second.stream == 0) return;
  wire::FromLeader message;
  ToWire(entries, message.mutable_entries());
  send_(found->second.stream, std::move(message));
}

const Peers::Peer* Peers::Find(BrokerId id, Span now) const {
  const auto found = all_.find(id);
  const bool is_here = found != all_.end() && found->second.stream != 0 && now - found->second.heard < silence_;
  return is_here ? &found->second : nullptr;
}

bool Peers::IsLevel(BrokerId id, Span now) const {
  const Peer* const peer = Find(id, now);
  const Followers::Follower* const follower = replica_.follower(id);
  return peer != nullptr && follower != nullptr && follower->state == Followers::Follower::State::kFollows &&
         follower->health == StoreHealth::kIntact && follower->synced > 0 && peer->caught_up &&
         now - peer->level_at < silence_;
}

const Peers::Peer* Peers::Successor(Span now) const {
  const auto drawbacks = [this](const Peer& peer) {
    return std::tuple(peer.outdated, peer.stopping, peer.short_of_space,
                      replica_.record().drained.contains(peer.card.name), peer.recently_short);
  };
  const Peer* best = nullptr;
  for (const auto& [id, peer] : all_) {
    if (!IsLevel(id, now) || !peer.problem.empty()) continue;
    if (best == nullptr || drawbacks(peer) < drawbacks(*best)) best = &peer;
  }
  return best;
}

uint64_t Peers::NeededAfter(Span now) const {
  uint64_t needed = UINT64_MAX;
  for (const auto& [id, peer] : all_) {
    if (peer.keeps && now - peer.heard < kKeepFor) needed = std::min(needed, *peer.keeps);
  }
  return needed;
}

uint64_t Peers::WantedAfter(Span now) const {
  uint64_t wanted = NeededAfter(now);
  for (const auto& [id, peer] : all_) {
    const Followers::Follower* const follower = replica_.follower(id);
    if (follower == nullptr || follower->state != Followers::Follower::State::kFollows) continue;
    if (now - peer.heard < kKeepFor) wanted = std::min(wanted, follower->synced);
  }
  return wanted;
}

}  // namespace penstock::broker

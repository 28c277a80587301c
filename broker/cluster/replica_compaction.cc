#include "broker/cluster/replica_compaction.h"

#include <algorithm>

namespace penstock::broker {
namespace {

// Time for a follower to reconnect after a failover, or to reopen its store. One that takes longer needs a full copy.
constexpr Span kReconnectGrace = 3 * kSecond;

}  // namespace

absl::Status LogEraser::EraseThrough(uint64_t sequence, const MemberParts& parts, Span now) {
  if (sequence <= parts.applier.log().base().sequence || sequence > parts.applier.applied()) return absl::OkStatus();
  // A repair, and a rebuild after etcd has lost data, both rely on the log.
  const Replica& replica = parts.replica;
  if (parts.integrity.health() != StoreHealth::kIntact || replica.watch().state() != RecordWatch::State::kKnown) {
    return absl::OkStatus();
  }
  const ClusterRecord& record = replica.record();
  if (sequence != sequence_ || record.epoch != epoch_) not_before_ = now + kReconnectGrace;
  sequence_ = sequence;
  epoch_ = record.epoch;
  // The log must keep reaching the record's last entry, or this broker could not claim leadership.
  uint64_t needed_after = now < not_before_ ? 0 : std::min(record.last.sequence, parts.peers.NeededAfter(now));
  for (const BrokerCard& card : record.brokers) {
    const Followers::Follower* const follower = replica.follower(card.id);
    if (follower == nullptr || follower->state != Followers::Follower::State::kFollows) continue;
    if (now - follower->heard < kReconnectGrace) needed_after = std::min(needed_after, follower->synced);
  }
  return parts.applier.EraseThrough(sequence, needed_after);
}

std::vector<ClusterView::PeerCompaction> PeerCompactions(const MemberParts& parts, Span now) {
  std::vector<ClusterView::PeerCompaction> all;
  if (parts.replica.led_epoch() == 0) return all;
  for (const BrokerCard& card : parts.replica.brokers()) {
    if (card.id == parts.card.id) continue;
    all.push_back({card.name, parts.peers.Find(card.id, now) != nullptr, parts.peers.LastCompaction(card.id)});
  }
  return all;
}

}  // namespace penstock::broker

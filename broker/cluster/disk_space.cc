#include "broker/cluster/disk_space.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "common/status_details.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker {
namespace {

// Equal disks cross the watermark moments apart, and each handover disconnects all workers.
constexpr Span kSteadyAfter = kMinute;
// Short, because a follower with room may only be reconnecting.
constexpr absl::Duration kRetryForReplicas = absl::Seconds(2);

// The followers that are in sync and have had room for kSteadyAfter.
uint32_t CountSteady(const Replica& replica, const Peers& peers, Span now) {
  return static_cast<uint32_t>(std::ranges::count_if(replica.brokers(), [&](const BrokerCard& card) {
    return peers.IsLevel(card.id, now) && !peers.Find(card.id, now)->recently_short;
  }));
}

}  // namespace

DiskLevel DiskGauge::Update(bool is_short, bool is_critical, Span now) {
  if (!is_short) return short_at_ && now - *short_at_ < kSteadyAfter ? DiskLevel::kRecentlyShort : DiskLevel::kRoomy;
  short_at_ = now;
  return is_critical ? DiskLevel::kCritical : DiskLevel::kShort;
}

absl::Status CheckReplicaSpace(const Replica& replica, const Peers& peers, Span now) {
  if (replica.led_epoch() == 0) return absl::OkStatus();
  uint32_t with_room = 1;
  std::vector<std::string_view> without_room;
  for (const BrokerCard& card : replica.brokers()) {
    const Peers::Peer* const peer = peers.Find(card.id, now);
    if (peer != nullptr ? peer->short_of_space : !peers.WhyStopped(card.id, now).empty()) {
      without_room.push_back(card.name);
    } else if (peers.IsLevel(card.id, now)) {
      ++with_room;
    }
  }
  const uint32_t copies = replica.record().copies;
  if (with_room >= copies || without_room.empty()) return absl::OkStatus();
  return LimitReached("disk.watermark",
                      fmt::format("commits need {} replicas, but the disk is nearly full on broker{} {}; free some "
                                  "space there",
                                  copies, without_room.size() == 1 ? "" : "s", fmt::join(without_room, ", ")),
                      kRetryForReplicas);
}

const Peers::Peer* BetterLeader(const Replica& replica, const Peers& peers, DiskLevel own, Span now) {
  const bool is_short = own >= DiskLevel::kShort;
  if (!is_short && !replica.is_drained()) return nullptr;
  const Peers::Peer* const next = peers.Successor(now);
  if (next == nullptr || next->outdated || next->stopping) return nullptr;
  const uint32_t copies = replica.record().copies;
  const uint32_t steady = CountSteady(replica, peers, now);
  if (is_short && !next->recently_short && steady >= copies) return next;
  if (!replica.is_drained() || replica.record().drained.contains(next->card.name)) return nullptr;
  const bool would_stop_enqueues = next->short_of_space && !is_short && CheckReplicaSpace(replica, peers, now).ok();
  const bool might_hand_back = next->recently_short && steady + (own == DiskLevel::kRoomy ? 1 : 0) >= copies;
  return would_stop_enqueues || might_hand_back ? nullptr : next;
}

DiscardApproval::DiscardApproval(const Replica& replica, BrokerId follower)
    : replica_(replica),
      follower_(follower),
      epoch_(replica.led_epoch()),
      beat_(replica.record().beat),
      last_sent_(replica.log().last().sequence) {}

bool DiscardApproval::HasOtherReplicas(const Peers& peers, uint64_t sequence, Span now) const {
  const auto others = std::ranges::count_if(replica_.brokers(), [&](const BrokerCard& card) {
    return card.id != follower_ && peers.IsLevel(card.id, now) && replica_.follower(card.id)->synced >= sequence;
  });
  return 1 + others >= replica_.record().copies;
}

bool DiscardApproval::MayCountAsReplica(const Peers& peers) const {
  if (!peers.HasStream(follower_)) return false;
  const Followers::Follower* const follower = replica_.follower(follower_);
  return follower == nullptr ||
         (follower->health == StoreHealth::kIntact && follower->state != Followers::Follower::State::kNeedsCopy);
}

bool DiscardApproval::TryGrant(Peers& peers, Span now) const {
  if (MayCountAsReplica(peers)) return false;
  // The first update may have started before the request. The second shows that no later leader relies on the follower.
  const bool still_leads = replica_.led_epoch() == epoch_ && replica_.record().beat >= beat_ + 2;
  if (!still_leads || replica_.record().last.sequence < last_sent_ || !HasOtherReplicas(peers, last_sent_, now)) {
    return false;
  }
  peers.OnDiscard(follower_, last_sent_);
  return true;
}

}  // namespace penstock::broker

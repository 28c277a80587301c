#include "broker/cluster/repair/succession.h"

#include <algorithm>
#include <vector>

namespace penstock::broker::repair {
namespace {

using Action = TermPlan::Action;
using Follower = Followers::Follower;

// Followers report at every beat.
bool IsLive(const Replica& replica, const Follower* follower, Span now) {
  return follower != nullptr && now - follower->heard <= 6 * replica.options().beat_every;
}

// The live followers that the log reaches, in a ring that starts after the leader.
std::vector<BrokerId> LiveFollowers(const Replica& replica, Span now) {
  std::vector<BrokerId> ring;
  ring.reserve(replica.brokers().size());
  for (const BrokerCard& card : replica.brokers()) ring.push_back(card.id);
  std::rotate(ring.begin(), std::find(ring.begin(), ring.end(), replica.options().self), ring.end());
  std::erase_if(ring, [&](BrokerId id) {
    const Follower* const follower = replica.follower(id);
    return !IsLive(replica, follower, now) || follower->state != Follower::State::kFollows;
  });
  return ring;
}

bool MayHaveIntactReplica(const Replica& replica, Span now) {
  return std::any_of(replica.brokers().begin(), replica.brokers().end(), [&](const BrokerCard& card) {
    if (card.id == replica.options().self) return false;
    const Follower* const follower = replica.follower(card.id);
    // One that is silent may have been repaired since.
    return !IsLive(replica, follower, now) || follower->health == StoreHealth::kIntact;
  });
}

}  // namespace

TermPlan PlanTerm(const Replica& replica, const Integrity& integrity, Span now) {
  if (replica.led_epoch() == 0) return {};
  const StoreHealth own = integrity.health();
  if (own == StoreHealth::kIntact) return {Action::kServe};

  const std::vector<BrokerId> followers = LiveFollowers(replica, now);
  const auto rank = [&](BrokerId id) {
    const Follower& follower = *replica.follower(id);
    return std::pair(follower.health, follower.synced < replica.record().last.sequence);
  };
  const auto best = std::min_element(followers.begin(), followers.end(), [&](BrokerId a, BrokerId b) {
    return std::pair(rank(a), replica.record().IsDrained(a)) < std::pair(rank(b), replica.record().IsDrained(b));
  });
  const StoreHealth other = best == followers.end() ? StoreHealth::kUnusable : rank(*best).first;
  const auto hand_over = [&] {
    return TermPlan{rank(*best).second ? Action::kWait : Action::kHandOver, Skipping::kNever, *best};
  };

  if (other < own) return hand_over();
  if (MayHaveIntactReplica(replica, now) && !integrity.loss_accepted()) return {};
  if (replica.log().base().sequence == 0 && !integrity.log_replayed()) return {Action::kReplayLog};
  if (own == StoreHealth::kUnusable) return {};
  if (integrity.loss_accepted()) return {Action::kServe, Skipping::kAlways};
  // Replicas are rarely corrupt in the same place.
  if (integrity.blocked() && other == own) return hand_over();
  return {Action::kServe, Skipping::kAfterRotation};
}

}  // namespace penstock::broker::repair

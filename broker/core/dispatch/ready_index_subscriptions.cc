// Connects ready lanes to subscriptions, so that idle subscriptions cost a task nothing.
//
// The dispatcher visits only candidates, which may have both credit and a ready lane.
//
// A class can have thousands of subscriptions, for example if each worker has a label with its host name. When such a
// class changes, it detaches its subscriptions instead of updating them, and each attaches itself again at its next
// visit. Detached subscriptions with credit become candidates one by one while the class is ready, so they are served
// in the same order as if all of them were.

#include <utility>
#include <vector>

#include "broker/core/dispatch/ready_index.h"

namespace penstock::broker {
namespace {

// Up to this many subscriptions, updating all of them is cheaper than detaching them.
constexpr size_t kAlwaysAttachedMax = 16;
// A visit is cheaper than leaving the candidates and returning with the next task.
constexpr uint32_t kRefusalsBeforeRemoval = 16;

bool HasCreditAndWork(const Subscription& subscription) {
  return !subscription.takers.empty() && ReadyIndex::HasReady(subscription);
}

}  // namespace

bool ServingOrder::operator()(const Subscription* a, const Subscription* b) const {
  if (a->pull != b->pull) return a->pull;
  return a->pull ? a->id < b->id : a->key < b->key;
}

// --- membership ---

void ReadyIndex::ForEachClass(QueueId queue, absl::FunctionRef<void(LaneClass*)> visit) const {
  auto it = classes_.lower_bound({queue, TypeId(), 0});
  for (; it != classes_.end() && it->second->queue == queue; ++it) visit(it->second.get());
}

void ReadyIndex::ForEachClass(const Subscription& subscription, absl::FunctionRef<void(LaneClass*)> visit) const {
  for (const std::string& name : subscription.queues) {
    const QueueState* queue = state_.FindQueue(name);
    if (queue == nullptr) continue;
    ForEachClass(queue->id, [&](LaneClass* lane_class) {
      if (Matches(subscription, *lane_class)) visit(lane_class);
    });
  }
}

void ReadyIndex::Join(Subscription* subscription, LaneClass* lane_class) {
  std::unique_ptr<Share>& share = subscription->shares[{lane_class->queue, lane_class->urgency}];
  if (share == nullptr) {
    share = std::make_unique<Share>();
    share->subscription = subscription;
    share->queue = lane_class->queue;
    share->urgency = lane_class->urgency;
    share->id = next_share_++;
    shares_by_id_[share->id] = share.get();
  }
  lane_class->shares.push_back(share.get());
  AttachShare(share.get(), lane_class);
}

void ReadyIndex::Add(Subscription* subscription) {
  if (subscription->takes_graphs) graphs_ = subscription;  // it is added before any class exists
  for (const std::string& queue : subscription->queues) subscribers_[queue][subscription->key] = subscription;
  ForEachClass(*subscription, [&](LaneClass* lane_class) { Join(subscription, lane_class); });
}

void ReadyIndex::Remove(Subscription* subscription) {
  Attach(subscription);  // passes its turn to the next waiter
  candidates_.erase(subscription);
  ForEachClass(*subscription, [&](LaneClass* lane_class) {
    const Share* share = subscription->shares.at({lane_class->queue, lane_class->urgency}).get();
    std::erase(lane_class->shares, share);
    std::erase(lane_class->attached, share);
  });
  for (const auto& [key, share] : subscription->shares) shares_by_id_.erase(share->id);
  for (const std::string& queue : subscription->queues) {
    const auto found = subscribers_.find(queue);
    found->second.erase(subscription->key);
    if (found->second.empty()) subscribers_.erase(found);
  }
}

void ReadyIndex::Forget(const QueueState& queue) {
  const QueueId next(queue.id.value() + 1);
  const auto forget = [&](Subscription* subscription) {
    std::erase_if(subscription->detached, [&](const auto& entry) { return entry.first->queue == queue.id; });
    auto& shares = subscription->shares;
    for (auto it = shares.lower_bound({queue.id, 0}); it != shares.end() && it->first.first == queue.id;) {
      if (it->second->account.running > 0) {
        ++it;  // its leases have yet to be settled
      } else {
        shares_by_id_.erase(it->second->id);
        it = shares.erase(it);
      }
    }
  };
  if (graphs_ != nullptr) forget(graphs_);
  for (const auto& [key, subscription] : SubscribersOf(queue)) forget(subscription);
  classes_.erase(classes_.lower_bound({queue.id, TypeId(), 0}), classes_.lower_bound({next, TypeId(), 0}));
  groups_.erase(queue.id);
}

const ReadyIndex::Subscribers& ReadyIndex::SubscribersOf(const QueueState& queue) const {
  static const Subscribers kNone;
  const auto found = subscribers_.find(queue.name);
  return found == subscribers_.end() ? kNone : found->second;
}

std::vector<Subscription*> ReadyIndex::FindFitting(const QueueState& queue, TypeId type) const {
  std::vector<Subscription*> fitting;
  const auto known = classes_.lower_bound({queue.id, type, 0});
  if (known != classes_.end() && known->second->queue == queue.id && known->second->type == type) {
    for (const Share* share : known->second->shares) {
      if (share->subscription != graphs_) fitting.push_back(share->subscription);
    }
    return fitting;
  }
  for (const auto& [key, subscription] : SubscribersOf(queue)) {
    if (FitOf(state_, *subscription, queue, type) == Fit::kYes) fitting.push_back(subscription);
  }
  return fitting;
}

// --- ranks ---

void ReadyIndex::SetRank(LaneClass* lane_class, const OptionalRank& rank) {
  if (lane_class->shares.size() > kAlwaysAttachedMax) DetachIdle(lane_class);
  for (Share* share : lane_class->attached) MoveInShare(share, *lane_class, lane_class->rank, rank);
  lane_class->rank = rank;
  WakeWaiters(*lane_class);
}

void ReadyIndex::MoveInShare(Share* share, const LaneClass& lane_class, const OptionalRank& from,
                             const OptionalRank& to) {
  Subscription* subscription = share->subscription;
  if (from) share->classes.Erase(*from);
  if (to) share->classes.Insert(*to);
  Publish(share);
  if (to && !subscription->takers.empty()) AddCandidate(subscription);
  if (lane_class.precedence == 0) return;
  const std::tuple key(lane_class.urgency, lane_class.queue, lane_class.type);
  if (to) {
    subscription->overtakers.emplace(key, &lane_class);
  } else {
    subscription->overtakers.erase(key);
  }
}

void ReadyIndex::DetachIdle(LaneClass* lane_class) {
  std::erase_if(lane_class->attached, [&](Share* share) {
    Subscription* subscription = share->subscription;
    const bool has_credit = !subscription->takers.empty();
    // One that refuses the ready tasks would be attached again in the same round.
    if (subscription == serving_ || subscription == graphs_ || (has_credit && subscription->refusals > 0)) return false;
    MoveInShare(share, *lane_class, lane_class->rank, std::nullopt);
    subscription->detached.emplace_back(lane_class, share);
    if (has_credit) lane_class->waiters.insert(lane_class->waiters.begin(), subscription);
    return true;
  });
}

void ReadyIndex::AttachShare(Share* share, LaneClass* lane_class) {
  lane_class->attached.push_back(share);
  MoveInShare(share, *lane_class, std::nullopt, lane_class->rank);
}

void ReadyIndex::Attach(Subscription* subscription) {
  for (const auto& [lane_class, share] : subscription->detached) {
    AttachShare(share, lane_class);
    auto& waiters = lane_class->waiters;
    // While most workers are idle, the first waiter gets every task.
    const auto found =
        waiters.empty() || *waiters.begin() == subscription ? waiters.begin() : waiters.find(subscription);
    if (found == waiters.end()) continue;
    waiters.erase(found);
    WakeWaiters(*lane_class);
  }
  subscription->detached.clear();
}

// --- candidates ---

void ReadyIndex::AddCandidate(Subscription* subscription) {
  if (!std::exchange(subscription->candidate, true)) candidates_.insert(subscription);
}

void ReadyIndex::Wake(Subscription* subscription) {
  if (subscription->candidate || subscription->takers.empty()) return;
  if (!subscription->detached.empty() || HasReady(*subscription)) AddCandidate(subscription);
}

// Wakes the first waiter of the next round, and the next one of the current round.
void ReadyIndex::WakeWaiters(const LaneClass& lane_class) {
  const auto& waiters = lane_class.waiters;
  if (waiters.empty() || !lane_class.rank) return;
  AddCandidate(*waiters.begin());
  if (serving_ == nullptr || ServingOrder()(serving_, *waiters.begin())) return;
  if (const auto next = waiters.upper_bound(serving_); next != waiters.end()) AddCandidate(*next);
}

bool ReadyIndex::ServeCandidates(absl::FunctionRef<Served(Subscription*)> serve) {
  bool progress = false;
  for (auto it = candidates_.begin(); it != candidates_.end();) {
    Subscription& subscription = **it;
    serving_ = &subscription;
    Attach(serving_);
    const Served served = HasCreditAndWork(subscription) ? serve(serving_) : Served::kNone;
    if (served == Served::kSome) progress = true;
    const bool has_more = HasCreditAndWork(subscription);
    subscription.refusals = has_more && served != Served::kSome ? subscription.refusals + 1 : 0;
    const bool rests = served == Served::kNoneUntilChange && subscription.refusals % kRefusalsBeforeRemoval == 0;
    subscription.candidate = has_more && !rests;
    it = subscription.candidate ? std::next(it) : candidates_.erase(it);
  }
  serving_ = nullptr;
  return progress;
}

bool ReadyIndex::ServeOutOfTurn(Subscription* subscription, absl::FunctionRef<bool()> serve) {
  serving_ = subscription;
  Attach(subscription);
  const bool served = HasCreditAndWork(*subscription) && serve();
  serving_ = nullptr;
  return served;
}

}  // namespace penstock::broker

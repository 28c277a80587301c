// Dispatch to pollers (core/pull/README.md).

#include <algorithm>

#include "broker/core/dispatch/dispatcher.h"

namespace penstock::broker {
namespace {

bool HasSeveralTypes(const Share& share) {
  int types = 0;
  share.classes.ForEach([&](const Share::ClassRank&) { return ++types < 2; });
  return types > 1;
}

}  // namespace

void Dispatcher::PreferEarlierQueue(const Session& poller, std::span<const std::string> queues, Choice* choice) {
  const auto& shares = poller.subscription->shares;
  for (const std::string& name : queues) {
    const QueueState* queue = context_.state.FindQueue(name);
    if (queue == nullptr) continue;
    if (queue->id == choice->share->queue) return;
    const auto share = shares.find({queue->id, choice->share->urgency});
    if (share == shares.end()) continue;
    while (Lane* lane = FirstTaken(poller, *share->second)) {
      if (meters_.any() && ParkIfClosed(lane)) continue;
      choice->lane = lane;
      choice->share = share->second.get();
      return;
    }
  }
}

bool Dispatcher::FillPoll(Session* poller, const PollRoom& room, SessionMessage& message) {
  // Bounds the work if lanes are full of expired tasks.
  constexpr int kEmptyTurnsMax = 16;

  const uint32_t max_tasks = room.max_tasks;
  Subscription* subscription = poller->subscription;
  subscription->awaits_free_slot = {};
  // Even a small batch mixes the groups.
  const uint32_t group_turn = std::clamp<uint32_t>(max_tasks / 10, 1, 8);
  const size_t batch_limit = deliverer_.bytes_limit();
  deliverer_.set_bytes_limit(
      std::min(batch_limit, context_.delivered_bytes + std::clamp<size_t>(room.max_bytes, 1, batch_limit)));
  uint32_t left = max_tasks;
  int empty_turns = 0;
  while (left > 0 && !deliverer_.full() && empty_turns < kEmptyTurnsMax) {
    Choice choice = ChooseLane(subscription, *poller);
    if (choice.lane == nullptr) break;
    PreferEarlierQueue(*poller, room.queue_order, &choice);
    const Turn turn = BeginTurn(*poller, choice);
    Lane* lane = turn.lane;
    const int urgency = lane->ready->owner->urgency;
    const Deliverer::Head head{lane->ready->owner->type, static_cast<uint8_t>(kUrgencies - 1 - urgency),
                               lane->ready_since};
    // A suspect gets a response of its own.
    const bool suspect = IsSuspect(head.type);
    if (suspect && left < max_tasks) break;
    uint32_t count = suspect ? 1 : std::min(left, turn.max_tasks);
    if (lane->queue->shared) count = std::min(count, group_turn);
    if (HasSeveralTypes(*choice.share)) count = 1;  // the next oldest task may be in another lane
    if (room.free_slots < max_tasks && NeedsFreeSlot(*lane)) {
      const uint32_t taken = max_tasks - left;
      if (taken >= room.free_slots) {
        // A worker that prefetched the tasks behind it would never have a free slot.
        subscription->awaits_free_slot = lane->id;
        break;
      }
      count = std::min(count, room.free_slots - taken);
    }
    uint32_t given = deliverer_.Deliver(lane, head, poller, message, count);
    if (poller->sqs && lane->key.fifo && !suspect && given == 1 && left > 1) {
      given += deliverer_.DeliverBehind(lane, poller, message, left - 1, [&](TypeId type) {
        return FitOf(context_.state, *subscription, *lane->queue, type) == Fit::kYes;
      });
    }
    EndTurn(choice, turn, given);
    Refresh(lane);
    if (!lane->is_ready() && meters_.has_claims()) meters_.RecheckClaim(*lane);
    if (given == 0) ++empty_turns;
    left = suspect && given > 0 ? 0 : left - given;
  }
  deliverer_.set_bytes_limit(batch_limit);
  return left < max_tasks || empty_turns > 0;
}

}  // namespace penstock::broker

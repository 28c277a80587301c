// Dispatch to pollers (core/pull/README.md).

#include <algorithm>

#include "broker/core/dispatch/dispatcher.h"

namespace penstock::broker {

bool Dispatcher::FillPoll(Session* poller, uint32_t max_tasks, size_t max_bytes, SessionMessage& message) {
  // Bounds the work if lanes are full of expired tasks.
  constexpr int kEmptyTurnsMax = 16;

  Subscription* subscription = poller->subscription;
  // Even a small batch mixes the groups.
  const uint32_t group_turn = std::clamp<uint32_t>(max_tasks / 10, 1, 8);
  const size_t batch_limit = deliverer_.bytes_limit();
  deliverer_.set_bytes_limit(
      std::min(batch_limit, context_.delivered_bytes + std::clamp<size_t>(max_bytes, 1, batch_limit)));
  uint32_t left = max_tasks;
  int empty_turns = 0;
  while (left > 0 && !deliverer_.full() && empty_turns < kEmptyTurnsMax) {
    const Choice choice = ChooseLane(subscription, *poller);
    if (choice.lane == nullptr) break;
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

#include "broker/core/dispatch/lane_order.h"

#include "broker/core/dispatch/min_set.h"

namespace penstock::broker {

void LaneOrder::Set(const Lane& lane, Time since, TypeId type) {
  auto found = queues_.find(lane.key.queue);
  if (found == queues_.end()) {
    if (since == kNever) return;
    found = queues_.try_emplace(lane.key.queue).first;
  }
  Queue& queue = found->second;
  const Place place{since, type};
  if (auto known = queue.places.find(lane.id); known != queue.places.end()) {
    const Place before = known->second;
    if (before == place) return;
    EraseMostlyFirst(queue.lanes, {before.since, lane.id});
    if (auto count = queue.types.find(before.type); count != queue.types.end() && --count->second == 0) {
      queue.types.erase(count);
    }
    queue.places.erase(known);
  }
  if (since == kNever) return;
  queue.places[lane.id] = place;
  InsertMostlyLast(queue.lanes, {since, lane.id});
  if (!type.empty()) ++queue.types[type];
}

const LaneOrder::Queue& LaneOrder::Find(QueueId queue) const {
  static const Queue kNone;
  auto found = queues_.find(queue);
  return found == queues_.end() ? kNone : found->second;
}

const LaneOrder::Lanes& LaneOrder::Of(QueueId queue) const { return Find(queue).lanes; }

const LaneOrder::Types& LaneOrder::TypesOf(QueueId queue) const { return Find(queue).types; }

}  // namespace penstock::broker

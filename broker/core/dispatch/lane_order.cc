#include "broker/core/dispatch/lane_order.h"

#include "broker/core/dispatch/min_set.h"

namespace penstock::broker {
namespace {

// So many are sorted in well under a millisecond.
constexpr size_t kUnsortedMax = 2'048;

}  // namespace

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
  if (since == kNever) {
    queue.unsorted.erase(lane.id);
    return;
  }
  queue.unsorted[lane.id] = place;
  if (queue.unsorted.size() > kUnsortedMax) Sort(&queue);
}

void LaneOrder::Sort(Queue* queue) {
  for (const auto& [lane, place] : queue->unsorted) {
    queue->places[lane] = place;
    InsertMostlyLast(queue->lanes, {place.since, lane});
    if (!place.type.empty()) ++queue->types[place.type];
  }
  queue->unsorted.clear();
}

const LaneOrder::Queue& LaneOrder::Sorted(QueueId queue) {
  static const Queue kNone;
  auto found = queues_.find(queue);
  if (found == queues_.end()) return kNone;
  Sort(&found->second);
  return found->second;
}

}  // namespace penstock::broker

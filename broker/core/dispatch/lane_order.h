#ifndef PENSTOCK_BROKER_CORE_DISPATCH_LANE_ORDER_H_
#define PENSTOCK_BROKER_CORE_DISPATCH_LANE_ORDER_H_

#include <cstdint>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "broker/core/state/lane.h"
#include "broker/model/types.h"

namespace penstock::broker {

// Some lanes of each queue, by since when a task of theirs has waited. Owned by the dispatcher, which hears of every
// lane that changes.
class LaneOrder {
 public:
  // The lane has a task of this type that has waited since then; kNever: it is not among them. `type`: what Types
  // tells; none: nothing.
  void Set(const Lane& lane, Time since, TypeId type = {});
  void Remove(const Lane& lane) { Set(lane, kNever); }
  // All of a queue.
  void Forget(QueueId queue) { queues_.erase(queue); }

  using Lanes = absl::btree_set<std::pair<Time, LaneId>>;
  // Oldest first. Valid until the next change.
  const Lanes& Of(QueueId queue) { return Sorted(queue).lanes; }
  // Of a queue's lanes, with how many there are of each.
  using Types = absl::btree_map<TypeId, uint32_t>;
  const Types& TypesOf(QueueId queue) { return Sorted(queue).types; }

 private:
  struct Place {
    Time since = kNever;
    TypeId type;
    friend bool operator==(const Place&, const Place&) = default;
  };
  struct Queue {
    Lanes lanes;
    absl::flat_hash_map<LaneId, Place> places;
    Types types;
    // Lanes that are in none of the above yet. Most leave before anybody asks: a FIFO key is held for one run.
    absl::flat_hash_map<LaneId, Place> unsorted;
  };
  const Queue& Sorted(QueueId queue);
  static void Sort(Queue* queue);

  absl::btree_map<QueueId, Queue> queues_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_LANE_ORDER_H_

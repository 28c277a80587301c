#ifndef PENSTOCK_BROKER_MODEL_LANE_KEY_H_
#define PENSTOCK_BROKER_MODEL_LANE_KEY_H_

#include <compare>
#include <cstdint>
#include <utility>

#include "broker/model/types.h"

namespace penstock::broker {

// What tasks of one lane have in common.
struct LaneKey {
  QueueId queue;
  TypeId type;           // of a FIFO key's lane: empty
  uint8_t priority = 0;  // of a FIFO key's lane: 0
  bool fifo = false;
  uint64_t name = 0;  // NameHash of the FIFO key, or of the group; 0: neither

  static LaneKey Fifo(QueueId queue, uint64_t key) { return {queue, TypeId(), 0, true, key}; }

  friend auto operator<=>(const LaneKey&, const LaneKey&) = default;
  template <typename H>
  friend H AbslHashValue(H h, const LaneKey& key) {
    // Two words: this is looked up for every task.
    return H::combine(std::move(h), uint64_t{key.queue.value()} << 32 | key.type.value(),
                      key.name ^ uint64_t{key.priority} << 1 ^ uint64_t{key.fifo});
  }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_LANE_KEY_H_

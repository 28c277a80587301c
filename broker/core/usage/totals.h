#ifndef PENSTOCK_BROKER_CORE_USAGE_TOTALS_H_
#define PENSTOCK_BROKER_CORE_USAGE_TOTALS_H_

// The part of the accounting that deltas and checkpoints store. See README.md.

#include <algorithm>
#include <compare>
#include <cstdint>

#include "broker/model/types.h"
#include "broker/storage/history_addresses.h"

namespace penstock::broker::usage {

struct QueueTotals {
  int64_t bytes = 0;
  // The changes to this history bucket that are not yet in its key (Keys::BucketBytes). `bytes` includes them.
  uint32_t open_bucket = 0;
  int64_t open_bytes = 0;

  // `bytes` can only be negative after corruption.
  uint64_t stored() const { return static_cast<uint64_t>(std::max<int64_t>(bytes, 0)); }
};

// Which data the totals include: everything since counting started, and older data up to the backfill's positions.
// The default includes nothing.
struct Coverage {
  static constexpr uint64_t kEnd = UINT64_MAX;

  // Sorts like the keys of the history. The parts of a commit are counted together.
  struct HistoryPosition {
    uint64_t bucket = 0;
    uint32_t queue = 0;
    uint64_t sequence = 0;

    friend auto operator<=>(const HistoryPosition&, const HistoryPosition&) = default;
  };
  static HistoryPosition PositionOf(const HistoryAddress& address) {
    return {address.bucket, address.queue.value(), address.sequence};
  }

  uint64_t start_block = kEnd;
  uint64_t start_sequence = kEnd;
  uint64_t next_block = 0;
  uint64_t next_task = 0;
  HistoryPosition next_history = {0, 0, 0};

  bool started() const { return start_block != kEnd; }
  bool complete() const { return next_history.bucket == kEnd; }
  bool HasSlot(TaskId task) const { return task.block() < next_block || task.block() >= start_block; }
  bool HasRecords(TaskId task) const { return task.value() < next_task || task.block() >= start_block; }
  bool HasHistory(const HistoryAddress& address) const {
    return PositionOf(address) < next_history || address.sequence >= start_sequence;
  }
};

}  // namespace penstock::broker::usage

#endif  // PENSTOCK_BROKER_CORE_USAGE_TOTALS_H_

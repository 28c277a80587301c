#ifndef PENSTOCK_BROKER_CORE_STATE_LANE_HEAD_H_
#define PENSTOCK_BROKER_CORE_STATE_LANE_HEAD_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "broker/core/state/core_state.h"
#include "broker/storage/task_block.h"
#include "common/coding.h"

namespace penstock::broker {

// What a timer waits for; stored with it.
enum class TimerKind : uint8_t {
  kScheduled = 0,
  kRetryable = 1,
  kReturned = 2,   // available again: given back by its worker, or redriven
  kPostponed = 3,  // scheduled, with a record: changed since its enqueue
  kBlocked = 4,    // a workflow; stored as a second varint, because the first has two bits for the kind
};

// Tasks in consecutive slots that are due together.
struct TimerRun {
  TimerPosition position;  // of the first that is left
  uint32_t count = 1;
  TimerKind kind = TimerKind::kScheduled;
};

// The value of a timer's key.
inline std::string EncodeTimer(uint32_t count, TimerKind kind) {
  std::string body;
  PutVarint(&body, uint64_t{count} << 2 | (static_cast<uint64_t>(kind) & 3));
  if (kind == TimerKind::kBlocked) PutVarint(&body, static_cast<uint64_t>(kind));
  return body;
}
inline bool DecodeTimer(std::string_view body, uint32_t* count, TimerKind* kind) {
  Decoder decoder(body);
  const uint64_t value = decoder.Varint();
  *count = static_cast<uint32_t>(value >> 2);
  *kind = static_cast<TimerKind>(value & 3);
  if (!decoder.done()) {
    if (decoder.Varint() != static_cast<uint64_t>(TimerKind::kBlocked)) return false;
    *kind = TimerKind::kBlocked;
  }
  return decoder.ok() && *count > 0;
}

// Timers of a lane that are due, as far as they were read.
struct DueTimers {
  std::deque<TimerRun> runs;  // in order; the store has more up to the lane's due_cursor unless `complete`
  bool complete = false;
  // No timer stands before this one: a scan that starts here passes over no deleted keys.
  TimerPosition lowest;
};

// The front of a lane, read from the store for the dispatcher.
struct LaneHead {
  std::shared_ptr<const TaskBlock> block;  // of the front run, in the batch that needs it
  std::unique_ptr<DueTimers> timers;       // null until they are needed
  // Kept by LaneHeads:
  bool used = false;  // in this batch
  bool kept = false;  // after one
};

// Makes and forgets them. However many lanes there are: between batches no lane holds a block, so that the block cache
// alone decides which are in memory, and few have timers.
class LaneHeads {
 public:
  explicit LaneHeads(CoreState& state) : state_(state) {}

  // The lane's head, made if it has none.
  LaneHead& Of(Lane* lane) {
    if (lane->head == nullptr) lane->head = std::make_unique<LaneHead>();
    if (!lane->head->used) {
      lane->head->used = true;
      used_.push_back(lane->id);
    }
    return *lane->head;
  }
  // The batch is complete.
  void Rest();

 private:
  CoreState& state_;
  std::vector<LaneId> used_;
  std::deque<LaneId> kept_;  // those made longest ago first
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_LANE_HEAD_H_

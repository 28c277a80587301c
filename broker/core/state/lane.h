#ifndef PENSTOCK_BROKER_CORE_STATE_LANE_H_
#define PENSTOCK_BROKER_CORE_STATE_LANE_H_

// A lane: waiting tasks of one queue in their order. Tasks with a FIFO key share the lane of their key, whatever their
// type and priority; the others share a lane with those of the same type, priority and group. A queue may have
// a million lanes: what is here counts by the byte, and what few lanes need stands behind a pointer.

#include <compare>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "broker/core/state/lane_runs.h"
#include "broker/model/lane_key.h"
#include "broker/model/types.h"

namespace penstock::broker {

struct QueueState;
struct ReadyGroup;  // ready_index.h

// A timer's place in its lane: keys sort by due time, then task.
struct TimerPosition {
  Time due = 0;
  TaskId task;

  friend auto operator<=>(const TimerPosition&, const TimerPosition&) = default;
};

// A lane's tasks with a timer (scheduled, retryable, given back): they stand in the store under Keys::Timer. Those up
// to `cursor` have been counted as due.
struct LaneTimers {
  uint64_t count = 0;
  uint64_t due = 0;
  TimerPosition cursor;
  Time wake = kNever;  // when the first timer past the cursor is due; kept by timers.h
  // Timers that are due after this are all young keys: the store need not be asked. Kept by timers.h.
  Time stored_until = kNever;

  friend bool operator==(const LaneTimers&, const LaneTimers&) = default;
};

// Who has a FIFO key: until that task is finished, no other of its lane is delivered.
struct KeyHold {
  TaskId task;
  Time due = kNever;  // when it runs again; kNever: it is running, or dead and blocks its key

  friend bool operator==(const KeyHold&, const KeyHold&) = default;
};

// A batched pull leases several tasks of a key at once, and all of them hold it.
inline constexpr size_t kKeyHoldersMax = 10;

// What few lanes have.
struct LaneRest {
  LaneTimers timers;
  KeyHold hold;                                       // without a task: none
  std::unique_ptr<std::vector<KeyHold>> later_holds;  // in delivery order; null instead of empty
  // Of a FIFO key's lane: a task left it out of turn, perhaps the last of the front run, which tells the next task's
  // type.
  bool left_out_of_turn = false;
  // One has left it so since the core started, which may have emptied a later run, too.
  bool has_gaps = false;

  friend bool operator==(const LaneRest&, const LaneRest&) = default;
};

// What the dispatcher keeps of a lane between batches; rebuilt on demand, never stored.
struct LaneHead;

struct Lane {
  LaneId id;
  int32_t change = -1;  // its place in Changes::lanes, if it changed in this batch
  LaneKey key;
  QueueState* queue = nullptr;
  uint64_t group = 0;  // NameHash of its tasks' group; of a FIFO key's lane: of the task that opened it

  LaneRuns runs;  // tasks enqueued without delay
  uint64_t fresh_count = 0;
  std::unique_ptr<LaneRest> rest;  // null: nothing of it
  std::unique_ptr<LaneHead> head;  // see LaneHeads

  // Its place in the ready index, or its last one; since kNever: it is not ready.
  ReadyGroup* ready = nullptr;
  Time ready_since = kNever;

  Lane();
  ~Lane();
  bool is_ready() const { return ready_since != kNever; }
  uint64_t timed_count() const { return rest == nullptr ? 0 : rest->timers.count; }
  uint64_t timed_due() const { return rest == nullptr ? 0 : rest->timers.due; }
  TimerPosition due_cursor() const { return rest == nullptr ? TimerPosition() : rest->timers.cursor; }
  Time wake() const { return rest == nullptr ? kNever : rest->timers.wake; }
  // The first holder. Null: nobody has its key.
  const KeyHold* hold() const { return rest == nullptr || rest->hold.task.empty() ? nullptr : &rest->hold; }
  LaneRest& MakeRest();
  bool has_several_holds() const { return rest != nullptr && rest->later_holds != nullptr; }
  // The holders in delivery order. Null past the last one.
  const KeyHold* hold_at(size_t index) const {
    if (index == 0) return hold();
    return has_several_holds() && index <= rest->later_holds->size() ? &(*rest->later_holds)[index - 1] : nullptr;
  }
  const KeyHold* FindHold(TaskId task) const {
    for (size_t i = 0; const KeyHold* held = hold_at(i); ++i) {
      if (held->task == task) return held;
    }
    return nullptr;
  }
  std::vector<KeyHold> CopyHolds() const;
  // Replaces all holders with this one, or with none if it has no task.
  void SetHold(const KeyHold& hold);
  // Updates the task's hold, or appends it.
  void PutHold(const KeyHold& hold);
  // REQUIRES: the task is a holder.
  void RemoveHold(TaskId task);
  bool has_waiting() const { return fresh_count > 0 || timed_count() > 0; }
  // Nothing is left that it is needed for. Runs of which every task left out of turn may remain; with them the lane.
  bool is_over() const { return !has_waiting() && runs.empty() && wake() == kNever && hold() == nullptr; }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_LANE_H_

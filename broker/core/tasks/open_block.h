#ifndef PENSTOCK_BROKER_CORE_TASKS_OPEN_BLOCK_H_
#define PENSTOCK_BROKER_CORE_TASKS_OPEN_BLOCK_H_

#include <cstdint>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/place.h"
#include "broker/core/tasks/timers.h"
#include "broker/storage/task_block.h"

namespace penstock::broker {

// The block of the tasks that this batch enqueues. They are in no lane until it is closed.
class OpenBlock {
 public:
  OpenBlock(CoreContext& context, Timers& timers, Lifecycle& lifecycle)
      : context_(context), timers_(timers), lifecycle_(lifecycle) {}

  // Closes the block first if the task does not fit.
  TaskId Add(const NewTask& task, const Place& place);
  // Stores the block, if there is one, and gives its tasks to their lanes. Called before anything else looks at lanes.
  void Close();

 private:
  // What the block keeps of a task that is not plain: its times and its retry policy are settled now.
  NewTask Settle(const NewTask& task, const QueueState& queue);
  // The directory entry for tasks of the place; its lane is made if need be.
  uint32_t EntryFor(const Place& place, uint8_t priority);

  CoreContext& context_;
  Timers& timers_;
  Lifecycle& lifecycle_;

  TaskBlockBuilder builder_;
  struct Entry {
    Lane* lane;
    uint32_t kind;       // FreshRun::kind
    uint32_t fresh = 0;  // tasks that are due at once
  };
  std::vector<Entry> entries_;
  absl::flat_hash_map<LaneId, uint32_t> entry_of_;
  uint32_t last_entry_ = 0;  // most tasks go where the one before them went
  // Tasks in consecutive slots of one lane that are due together.
  struct TimedRun {
    Lane* lane;
    Time due;
    uint32_t slot;
    uint32_t count;
  };
  std::vector<TimedRun> timed_;
  Time earliest_expiry_ = kNever;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_OPEN_BLOCK_H_

#ifndef PENSTOCK_WORKER_RUN_QUEUE_H_
#define PENSTOCK_WORKER_RUN_QUEUE_H_

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "worker/handler.h"
#include "worker/task_context.h"

namespace penstock {

// What was delivered and has not started: which tasks start next, alone or as a batch. Without threads and clock; time
// is an argument, elapsed since any start. The executor guards it by its mutex.
//
// Tasks start in the order in which they came. A batch is *due* when it is full, or when its first task has waited for
// max_wait; from then on it stands in the order by the age of its first task. When it is its turn and there are fewer
// slots than it has tasks, it waits max_wait for more, and those behind it wait with it: otherwise tasks that need one
// slot would take every slot that comes free, and batches of a busy worker would be batches of one. After that it takes
// what slots there are.
class RunQueue {
 public:
  // `batches`: the types that are handled in batches, with a max_size of at least 1.
  explicit RunQueue(const std::map<std::string, BatchOptions>& batches);

  void Add(TaskDelivery task, absl::Duration now);
  // Moves what starts now, with so many free slots, to `tasks`: nothing, one task, or a batch of tasks of one type.
  void Take(int free_slots, absl::Duration now, std::vector<TaskDelivery>* tasks);
  // Take would give something.
  bool Ready(int free_slots, absl::Duration now) const;
  // When Take will give something because time passes, with the slots that are free now; infinite: never.
  absl::Duration NextDue(int free_slots, absl::Duration now) const;
  void Clear();
  bool empty() const { return size_ == 0; }

 private:
  struct Waiting {
    TaskDelivery task;
    uint64_t order = 0;
    absl::Duration since;
  };
  // Tasks of a type that runs in batches; or all others, each of which is a batch that waits for nothing.
  struct Line {
    size_t max_size = 1;
    absl::Duration max_wait;
    std::deque<Waiting> waiting;

    // REQUIRES in both: something waits.
    absl::Duration DueAt() const;
    // How many tasks of the next batch start now; 0: it waits for more slots.
    size_t CountNow(int free_slots, absl::Duration now) const;
  };
  // Whose batch is next by the time, whatever slots there are; null: nobody's.
  const Line* Next(absl::Duration now) const;

  std::vector<Line> lines_;                // the first is that of the others
  std::map<std::string, size_t> batches_;  // types, and where their lines are
  uint64_t next_order_ = 0;
  size_t size_ = 0;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_RUN_QUEUE_H_

#ifndef PENSTOCK_BROKER_API_TASKS_BLOCK_SCREEN_H_
#define PENSTOCK_BROKER_API_TASKS_BLOCK_SCREEN_H_

// Delayed, retried and dead tasks are listed by time, so consecutive tasks are in different blocks. To read each block
// only once, a walk with a selective filter tests all tasks of a block together, and remembers the outcome.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "broker/model/types.h"
#include "common/mutex.h"

namespace penstock::broker {

class TaskFilter;
class TaskReader;

// The outcomes for one filter.
class BlockScreen {
 public:
  bool empty() const { return matching_slots_.empty(); }
  // Whether the task is known not to match as it was enqueued.
  bool Excludes(TaskId task) const;
  // Tests the tasks of a block, unless that was done or the screen is full. Returns how many it has tested.
  absl::StatusOr<size_t> Add(BlockId id, const TaskFilter& filter, TaskReader& reader);

 private:
  absl::flat_hash_map<BlockId, std::vector<uint16_t>> matching_slots_;  // ascending
  size_t bytes_ = 0;
};

// Keeps the screens of the last few walks between their pages. Thread-safe.
class RecentScreens {
 public:
  void Keep(std::string next_page, BlockScreen screen);
  // Empty if none is kept.
  BlockScreen Take(const std::string& page);

 private:
  Mutex mu_;
  std::deque<std::pair<std::string, BlockScreen>> screens_ ABSL_GUARDED_BY(mu_);  // oldest first
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_BLOCK_SCREEN_H_

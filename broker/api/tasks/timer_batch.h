#ifndef PENSTOCK_BROKER_API_TASKS_TIMER_BATCH_H_
#define PENSTOCK_BROKER_API_TASKS_TIMER_BATCH_H_

// Finds the timers of a lane whose tasks can match a filter. A timer determines its task's state, so the other tasks
// are not read.

#include <cstddef>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/tasks/task_filter.h"
#include "broker/api/tasks/task_reader.h"
#include "broker/core/state/lane_head.h"

namespace penstock::broker {

struct TimerBatch {
  std::vector<TimerRun> runs;
  size_t skipped = 0;
  std::optional<TimerPosition> next;  // always after `from`; absent at the end of the lane
};

// Reads a bounded amount.
absl::StatusOr<TimerBatch> ReadTimerBatch(const TaskReader& reader, const TaskFilter& filter, LaneId lane,
                                          TimerPosition from, size_t runs_max);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_TIMER_BATCH_H_

#ifndef PENSTOCK_BROKER_API_BULK_ALL_QUEUES_SCAN_H_
#define PENSTOCK_BROKER_API_BULK_ALL_QUEUES_SCAN_H_

// Finds the tasks of a bulk job that has no queue.
//
// The first pass scans all tasks by descending id, so a change of state cannot hide one. A task that is dead-lettered
// or moved gets a new id, as does a follow-up task. Each further pass therefore covers the tasks that were created
// since the previous pass started, until a short pass finds none.

#include <cstdint>
#include <memory>

#include "broker/api/tasks/task_walk.h"

namespace penstock::broker {

struct AllQueuesPage {
  std::shared_ptr<const TaskFilter> filter;
  PageToken from;
  uint32_t page_size = 0;
  Time now = 0;  // partition time
  bool single_pass = false;
};

// As TaskWalk::Start. Aborted: every pass has found new tasks.
void ScanAllQueues(std::shared_ptr<TaskSource> source, const AllQueuesPage& request, TaskWalk::Done done);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_BULK_ALL_QUEUES_SCAN_H_

#ifndef PENSTOCK_BROKER_API_BULK_FIND_TASKS_H_
#define PENSTOCK_BROKER_API_BULK_FIND_TASKS_H_

// Finds the next page of tasks for a bulk job.
//
// A walk (task_walk.h) follows the delivery order, so it misses a task that fails or wakes up and thereby moves to a
// place that the walk has passed. A job that must include such tasks walks only through the untouched ones, which stay
// in place. It then scans the tasks that have a record or a lease by descending ID.

#include <cstdint>
#include <memory>

#include "broker/api/tasks/task_walk.h"
#include "penstock/v1/bulk_service.pb.h"

namespace penstock::broker {

struct PageRequest {
  std::shared_ptr<const TaskFilter> filter;
  PageToken from;
  uint32_t page_size = 0;
  Time now = 0;  // partition time
  bool dry_run = false;
  v1::BulkAction action = v1::BULK_ACTION_UNSPECIFIED;
};

// As TaskWalk::Start.
void FindTasks(std::shared_ptr<TaskSource> source, const PageRequest& request, TaskWalk::Done done);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_BULK_FIND_TASKS_H_

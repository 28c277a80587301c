#ifndef PENSTOCK_BROKER_API_BULK_ALL_QUEUES_SCAN_H_
#define PENSTOCK_BROKER_API_BULK_ALL_QUEUES_SCAN_H_

// Finds the tasks of a bulk job that has no queue.
//
// The first pass scans all tasks by descending id, so a change of state cannot hide one. A task that is dead-lettered
// or moved gets a new id, as does a follow-up task. Each further pass therefore covers the tasks that were created
// since the previous pass started, until a short pass finds none.

#include <memory>

#include "broker/api/bulk/find_tasks.h"

namespace penstock::broker {

// As TaskWalk::Start. A dry run has one pass. Aborted: every pass has found new tasks.
void ScanAllQueues(std::shared_ptr<TaskSource> source, const PageRequest& request, TaskWalk::Done done);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_BULK_ALL_QUEUES_SCAN_H_

#ifndef PENSTOCK_BROKER_API_ACCESS_SHARED_WORKERS_H_
#define PENSTOCK_BROKER_API_ACCESS_SHARED_WORKERS_H_

// A worker may serve the queues of several teams. A caller sees only its tasks in the queues that it may read.

#include <vector>

#include "broker/api/access/gate.h"
#include "broker/core/effects.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {

// Whether the caller may read any of the worker's queues.
bool MayReadWorker(const WorkerView& worker, const Pass* pass);
std::vector<TaskId> VisibleStuckTasks(const WorkerView& worker, const Pass* pass);
// REQUIRES: MayReadWorker.
void ShowWorker(const WorkerView& worker, const Pass* pass, v1::Worker* out);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_SHARED_WORKERS_H_

#ifndef PENSTOCK_BROKER_CORE_ERASURE_CELERY_H_
#define PENSTOCK_BROKER_CORE_ERASURE_CELERY_H_

// Only a Celery worker can end the waits of a task's callers and its chord, and it needs the cancelled task for that. A
// waiting Celery task is therefore cancelled first, and deleted once a worker has processed the cancellation.

#include "broker/core/flows/env.h"

namespace penstock::broker::erasure {

bool IsWaitingCeleryTask(flows::Env& env, TaskId id);
absl::Status CancelCeleryTask(flows::Env& env, TaskId id);
// Whether the task was cancelled by CancelCeleryTask, and is still needed.
absl::StatusOr<bool> AwaitsCeleryWorker(flows::Env& env, TaskId id, const records::TaskRecord& record);

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_CORE_ERASURE_CELERY_H_

#ifndef PENSTOCK_BROKER_CORE_ERASURE_CELERY_WARNING_H_
#define PENSTOCK_BROKER_CORE_ERASURE_CELERY_WARNING_H_

#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::erasure {

// Lifecycle::Delete for a user's request. Warns if the task is a waiting Celery task: only a Celery worker can write to
// the result backend, and none sees a deleted task.
absl::Status DeleteWithWarning(CoreContext& context, Lifecycle& lifecycle, TaskId id);

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_CORE_ERASURE_CELERY_WARNING_H_

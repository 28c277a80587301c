#ifndef PENSTOCK_BROKER_CORE_FLOWS_PENDING_CLEANUP_H_
#define PENSTOCK_BROKER_CORE_FLOWS_PENDING_CLEANUP_H_

// A deleted workflow runs no more steps, so deletions must not reach one that has yet to clean up.

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// FailedPrecondition if the unfinished task has a deferred, `always` or due `failure` step that has not ended, or is
// the child of such a step.
absl::Status CheckNoPendingCleanup(Env& env, TaskId id);
// The same for the workflows that the command would delete with their queue's other tasks.
absl::Status CheckNoPendingCleanup(Env& env, const QueueCommand& command);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_PENDING_CLEANUP_H_

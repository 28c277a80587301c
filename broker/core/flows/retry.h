#ifndef PENSTOCK_BROKER_CORE_FLOWS_RETRY_H_
#define PENSTOCK_BROKER_CORE_FLOWS_RETRY_H_

// Redriving dead workflows and their dead children.

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// FailedPrecondition if an ancestor of the dead task is gone or has continued without it.
absl::Status CheckRedrive(Env& env, const StoredTask& task);
// Reopens the task's failed steps, and its own step in its parent, which is redriven if it is dead.
absl::Status PrepareRedrive(Env& env, const StoredTask& task);
absl::StatusOr<v1::RetryWorkflowResponse> RetryWorkflow(Env& env, const RetryWorkflowCommand& command);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_RETRY_H_

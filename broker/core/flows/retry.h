#ifndef PENSTOCK_BROKER_CORE_FLOWS_RETRY_H_
#define PENSTOCK_BROKER_CORE_FLOWS_RETRY_H_

// Redriving dead workflows and their dead children, and replaying stopped workflows.

#include <vector>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// The steps that depend on any of the marked ones, directly or not.
std::vector<int> Dependents(const Graph& graph, std::vector<bool> marked);
// Whether the step has ended in a way that fails its workflow.
bool NeedsRetry(const Flow& flow, const StepRecord& step);
// Whether a redrive of the task also resumes its parent.
bool ReturnsToParent(const StoredTask& task);

// FailedPrecondition if an ancestor of the dead task is gone or has continued without it.
absl::Status CheckRedrive(Env& env, const StoredTask& task);
// Reopens the task's failed steps, and its own step in its parent, which is redriven if it is dead.
absl::Status PrepareRedrive(Env& env, const StoredTask& task);
absl::StatusOr<v1::RetryWorkflowResponse> RetryWorkflow(Env& env, const RetryWorkflowCommand& command);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_RETRY_H_

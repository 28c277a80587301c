#ifndef PENSTOCK_BROKER_CORE_FLOWS_COMPENSATION_H_
#define PENSTOCK_BROKER_CORE_FLOWS_COMPENSATION_H_

// A retry keeps completed steps, which is wrong if a `failure`, `always` or deferred step has undone them. It replaces
// cancelled children, which is wrong if they had completed steps. Both need a caller who names a step.

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Searches every workflow that a redrive of the task would resume: its dead ancestors, and their dead descendants.
Compensation FindCompensation(Env& env, TaskId task);
// FailedPrecondition, with the command to use instead, if that search finds one.
absl::Status CheckRetry(Env& env, TaskId id);
// The same for a retry with Flow::retry_from. One call can name only one step, so a retry that resolves one
// compensation is accepted, and CheckChildRetry leaves the other affected children failed.
absl::Status CheckRetryFromStep(Env& env, const StoredTask& task, Flow* flow);
// FailedPrecondition if a resumed step must neither redrive nor replace its failed child.
absl::Status CheckChildRetry(Env& env, const Flow& flow, const StepRecord& step, TaskId child);

// Whether starting the workflow over would repeat something.
bool HasCompletedWork(const Flow& flow);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_COMPENSATION_H_

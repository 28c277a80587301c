#ifndef PENSTOCK_BROKER_CORE_FLOWS_RUN_STEPS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_RUN_STEPS_H_

// The results, failures and retries of code that runs inside a handler.

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// False if the request repeats one that has been stored.
bool AcceptsRun(const StepRecord& step, const v1::ApplyStepRequest::Run& run);
void StoreRun(Env& env, Flow* flow, StepRecord* step, const Lease& lease, const v1::ApplyStepRequest& request);
// InvalidArgument if the step's cost can never fit a throttle. `step` is null if it is new.
absl::Status CheckStart(Env& env, const Lease& lease, const StepRecord* step, const v1::ApplyStepRequest::Start& start);
// Returns whether the body may run. Otherwise, the step is running until its wake_time. REQUIRES: it has not ended.
bool StartBody(Env& env, Flow* flow, StepRecord* step, Lease* lease, const v1::ApplyStepRequest::Start& start);
// Whether ForgetUnhandledFailures resets the step.
bool IsUnhandledFailure(const StepRecord& step, FencingToken current);
// Removes what ForgetUnhandledFailures has kept for display, once a later run has ended.
void ClearAttemptFailures(Env& env, Flow* flow);
// Makes the steps pending that failed under another lease than `current`, unless their failure is to stay.
// Also fails the steps that may start only once, and have started under such a lease.
void ForgetUnhandledFailures(Env& env, Flow* flow, FencingToken current);
// Whether the handler may have acted on the failure of a step of any kind, or has no use for a case of a select.
bool WasHandled(const Flow& flow, const StepRecord& step);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_RUN_STEPS_H_

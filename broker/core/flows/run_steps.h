#ifndef PENSTOCK_BROKER_CORE_FLOWS_RUN_STEPS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_RUN_STEPS_H_

// The results, failures and retries of code that runs inside a handler.

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// False if the request repeats one that has been stored.
bool AcceptsRun(const StepRecord& step, const v1::ApplyStepRequest::Run& run);
void StoreRun(Env& env, Flow* flow, StepRecord* step, const Lease& lease, const v1::ApplyStepRequest& request);
// Whether ForgetUnhandledFailures resets the step.
bool IsUnhandledFailure(const StepRecord& step, FencingToken current);
// Makes the steps pending that failed under another lease than `current`, unless their failure is to stay.
void ForgetUnhandledFailures(Env& env, Flow* flow, FencingToken current);
// Whether the handler may have acted on the failure of a step of any kind, or has no use for a case of a select.
bool WasHandled(const Flow& flow, const StepRecord& step);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_RUN_STEPS_H_

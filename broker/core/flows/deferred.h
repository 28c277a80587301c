#ifndef PENSTOCK_BROKER_CORE_FLOWS_DEFERRED_H_
#define PENSTOCK_BROKER_CORE_FLOWS_DEFERRED_H_

// Cleanup tasks that a handler has registered. Their steps are stored as skipped until the broker starts them.

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

void RegisterDeferred(Env& env, Flow* flow, StepRecord* step, const v1::TaskSpec& spec);
// The last registered step that has not started, or null.
StepRecord* NextDeferred(Flow* flow);
// Whether the workflow is ending without completing, and has deferred steps that have not started.
bool MustRunDeferred(Flow* flow);
// Starts the next one if the workflow is failing or cancelled, and all other steps have ended.
absl::Status AdvanceDeferred(Env& env, Flow* flow);
// FailedPrecondition if a deferred task has undone work that a retry would keep. `from` may be null.
absl::Status CheckNothingUndone(const Flow& flow, const StepRecord* from);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_DEFERRED_H_

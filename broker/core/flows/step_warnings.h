#ifndef PENSTOCK_BROKER_CORE_FLOWS_STEP_WARNINGS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_STEP_WARNINGS_H_

// Warnings about steps that do not run as the author of a workflow may expect.

#include <string>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// The workflow was deleted, or cancelled while it was ending. The latter returns the warning for the caller.
void WarnIfDeletionSkipsCleanup(Env& env, const Flow& flow);
std::string WarnIfCancellationSkipsCleanup(Env& env, TaskId task);
// The graph is about to end with its stored outcome.
void WarnIfTimeoutSkippedFailureStep(Env& env, const Flow& flow);
// The graph is starting.
void WarnOfUninheritedHeaders(Env& env, const Flow& flow);
// A retry replaces this child with a new one.
void WarnIfChildRepeatsSteps(Env& env, const Flow& flow, const StoredTask& child);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_STEP_WARNINGS_H_

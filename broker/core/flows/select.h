#ifndef PENSTOCK_BROKER_CORE_FLOWS_SELECT_H_
#define PENSTOCK_BROKER_CORE_FLOWS_SELECT_H_

// A select and its cases. A case can win only while it is not `unused`, which it is unless its select is running.

#include <vector>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Empty for other kinds of steps.
std::vector<StepRecord*> CasesOf(Flow* flow, const StepRecord& select);
// The step that holds the outcome: the winner of a select, or else the step itself.
const StepRecord& OutcomeOf(const Flow& flow, const StepRecord& step);

// Returns the number of cases that the request would add. `select` is null if it is new.
absl::StatusOr<int> CheckSelect(Env& env, Flow* flow, const StepRecord* select, const v1::ApplyStepRequest& request);
void StartSelect(Env& env, Flow* flow, StepRecord* select, const v1::ApplyStepRequest::Select& request);
// Ends the select of a case that has ended, stops its other cases, and returns it.
StepRecord* DecideSelect(Env& env, Flow* flow, const StepRecord& winner);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_SELECT_H_

#ifndef PENSTOCK_BROKER_CORE_FLOWS_VIEWS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_VIEWS_H_

// Journals as the API shows them.

#include <string>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// The steps of a graph that has not started.
void AddGraphSteps(const v1::Workflow& workflow, records::JournalRecord* journal);
// Without the fields for workers. REQUIRES: the flow has its definition.
void ShowStep(const Env& env, const Flow& flow, const StepRecord& step, v1::Step* out);
// Without values. REQUIRES: the flow has its definition.
v1::GetWorkflowResponse ShowWorkflow(const Env& env, const Flow& flow, bool finished);
// GetWorkflow, for any task, finished or not.
absl::StatusOr<v1::GetWorkflowResponse> FindWorkflow(Env& env, const GetStepsCommand& command);

// Reads children of one page. Results are included if `command` has a token. The wire format of the result is also
// that of ListStepChildrenResponse.
absl::StatusOr<v1::ReadStepResultsResponse> ReadChildren(Env& env, const Flow& flow, const StepRecord& step,
                                                         const ListChildrenCommand& command);
absl::StatusOr<v1::ReadStepResultsResponse> ListChildren(Env& env, const ListChildrenCommand& command);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_VIEWS_H_

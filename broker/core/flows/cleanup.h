#ifndef PENSTOCK_BROKER_CORE_FLOWS_CLEANUP_H_
#define PENSTOCK_BROKER_CORE_FLOWS_CLEANUP_H_

// Deleting what a journal no longer needs, in bounded steps.

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

void DiscardValue(Flow* flow, const records::ValueRecord& value);
void DiscardSignal(Flow* flow, const records::JournalRecord::Signal& signal);
// Makes the step pending with a new id. Its children and stored results become garbage.
void ResetStep(Flow* flow, StepRecord* step);
// Turns the whole journal into garbage.
void DiscardJournal(Env& env, Flow* flow);
// Makes the task an ordinary one again, except that it keeps its unread signals.
void DropAllSteps(Env& env, Flow* flow, records::TaskRecord* record);
// Cancels abandoned children and deletes keys, until the budget is spent.
absl::Status CollectGarbage(Env& env, Flow* flow);
// After corruption: fails the children that are lost, and corrects the counters. It reads every unfinished child.
absl::Status Reconcile(Env& env, Flow* flow);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_CLEANUP_H_

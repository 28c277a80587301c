#ifndef PENSTOCK_BROKER_CORE_FLOWS_REPLAY_VIEWS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_REPLAY_VIEWS_H_

// Steps as workers read them, with their results in batches of up to kPageBytes.

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

using StepList = google::protobuf::RepeatedPtrField<v1::Step>;

// Omits a large result.
void ShowToWorker(const Env& env, const Flow& flow, const StepRecord& step, v1::Step* out);
void ShowAllSteps(Env& env, const Flow& flow, bool with_results, StepList* out);
void ShowStepsAfter(Env& env, const Flow& flow, uint32_t sequence, StepList* out);
// The step with its result, and the next large results in the history.
absl::Status ShowResultsFrom(Env& env, const Flow& flow, const StepRecord& first, StepList* out);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_REPLAY_VIEWS_H_

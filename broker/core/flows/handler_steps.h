#ifndef PENSTOCK_BROKER_CORE_FLOWS_HANDLER_STEPS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_HANDLER_STEPS_H_

// The steps of durable handlers.

#include <string>
#include <vector>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

absl::StatusOr<v1::ReadStepsResponse> ReadSteps(Env& env, const GetStepsCommand& command);
absl::StatusOr<v1::ApplyStepResponse> ApplyStep(Env& env, const ApplyStepCommand& command);
// Marks the steps on which the handler suspends, and returns HandlerDue.
absl::StatusOr<Time> AwaitSteps(Env& env, TaskId task, const std::vector<std::string>& names);
// When a suspended handler runs again.
Time HandlerDue(Env& env, const Flow& flow);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_HANDLER_STEPS_H_

#ifndef PENSTOCK_BROKER_CORE_FLOWS_CALLBACKS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_CALLBACKS_H_

// Callbacks: another service reports the outcome of an attempt while the task is blocked.
//
// A callback is the only step of its journal. Unlike other steps, it neither resets the count of attempts nor restricts
// the task to durable workers. It ends with the attempt, so the task can then be updated and moved like any other.

#include <memory>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Leaves the response's URL to the API.
absl::StatusOr<v1::OpenCallbackResponse> OpenCallback(Env& env, const OpenCallbackCommand& command);
absl::StatusOr<v1::FinishCallbackResponse> FinishCallback(Env& env, const FinishCallbackCommand& command);
// Returns the outcome that a callback has reported for the running attempt, or null. The outcome owns its texts.
std::shared_ptr<TaskOutcome> FindCallbackOutcome(Env& env, const Lease& lease);
// Removes the task's callback, if it has one.
void DropCallback(Env& env, Flow* flow, records::TaskRecord* record);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_CALLBACKS_H_

#ifndef PENSTOCK_BROKER_CORE_FLOWS_COMPENSATION_H_
#define PENSTOCK_BROKER_CORE_FLOWS_COMPENSATION_H_

// A retry keeps completed steps. That is wrong if a `failure`, `always` or deferred step has undone them.

#include <string>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Searches every workflow that a redrive of the task would resume: its dead ancestors, and their dead descendants.
Compensation FindCompensation(Env& env, TaskId task);
// After a redrive in spite of the compensation, if any: raises a warning, and returns it for the caller.
std::string WarnOfResumption(Env& env, const Compensation& compensation);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_COMPENSATION_H_

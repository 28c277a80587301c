#ifndef PENSTOCK_WORKER_STEPS_LATE_STEPS_H_
#define PENSTOCK_WORKER_STEPS_LATE_STEPS_H_

// A thread is unknown until its first step, so a run can be suspended just before that call. The task then runs again
// at once, and waits for the call. This process-wide table carries the missed calls to that run.

#include <map>
#include <string>

#include "absl/time/time.h"
#include "common/task_id.h"

namespace penstock::steps {

// By name: how long after the last outcome the handler called the step.
using LateSteps = std::map<std::string, absl::Duration>;

void RememberLateSteps(TaskId task, LateSteps late);
LateSteps TakeLateSteps(TaskId task);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_LATE_STEPS_H_

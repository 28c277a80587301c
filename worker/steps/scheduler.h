#ifndef PENSTOCK_WORKER_STEPS_SCHEDULER_H_
#define PENSTOCK_WORKER_STEPS_SCHEDULER_H_

#include <string>

#include "absl/status/status.h"
#include "worker/steps/journal.h"

namespace penstock::steps {

// Blocks until the step's outcome is the next in the history, its backoff is over, or it passes the gate. Fails if the
// run is suspended or halted, or if the handler cancels the wait.
absl::Status Park(Journal& journal, OpenStep& step) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu);

// What a step returns if the handler has cancelled it.
absl::Status StepCancelledStatus(const std::string& step);
// Stops the run, because a replay could not repeat the cancellation of this wait.
absl::Status RefuseOutsideStop(Journal& journal, const OpenStep& step);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_SCHEDULER_H_

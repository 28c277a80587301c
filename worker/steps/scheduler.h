#ifndef PENSTOCK_WORKER_STEPS_SCHEDULER_H_
#define PENSTOCK_WORKER_STEPS_SCHEDULER_H_

#include <string>

#include "absl/status/status.h"
#include "worker/steps/journal.h"

namespace penstock::steps {

// Blocks until the step's outcome is the next in the history, or until its backoff is over. Fails if the run is
// suspended or halted, or if the handler cancels the wait.
absl::Status Park(Journal& journal, OpenStep& step) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu);

// What a step returns if the handler has cancelled it.
absl::Status StepCancelledStatus(const std::string& step);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_SCHEDULER_H_

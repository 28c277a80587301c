#ifndef PENSTOCK_WORKER_STEPS_GATE_H_
#define PENSTOCK_WORKER_STEPS_GATE_H_

// The replay gate, which stops a run that does not match its journal before a new step starts.

#include <string>

#include "worker/outcome.h"
#include "worker/steps/journal.h"

namespace penstock::steps {

// Whether a pending step may start. `all_blocked`: the handler has reacted to every outcome so far.
bool PassesGate(Journal& journal, const OpenStep& step, bool all_blocked) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu);

// For a handler that is blocked, and so cannot call a required step. Returns a new wait that has taken over a stored
// one. Otherwise stops the run and returns null.
OpenStep* RenameWaitOrStop(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu);

// The outcome of a run whose handler has returned without calling a required step. `hint` may be empty.
Outcome EndWithUncalledStep(const std::string& step, Outcome outcome, const std::string& hint);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_GATE_H_

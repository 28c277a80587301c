#ifndef PENSTOCK_WORKER_STEPS_EMIT_H_
#define PENSTOCK_WORKER_STEPS_EMIT_H_

#include <string>

#include "absl/status/status.h"
#include "worker/output/writer.h"
#include "worker/steps/journal.h"

namespace penstock::steps {

// Emits an item with its step, or with its place in the history. FailedPrecondition: neither is known.
absl::Status EmitItem(Journal& journal, const StopScope& scope, worker_output::Writer& writer, std::string json);

// Makes the items so far without a step valid in later runs, unless the handler may be unwinding.
void KeepOutput(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_EMIT_H_

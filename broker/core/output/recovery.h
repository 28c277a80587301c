#ifndef PENSTOCK_BROKER_CORE_OUTPUT_RECOVERY_H_
#define PENSTOCK_BROKER_CORE_OUTPUT_RECOVERY_H_

// The part of --verify and --repair that concerns streams.

#include <map>

#include "absl/functional/function_ref.h"
#include "broker/core/recovery/audit.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::output {

void AuditStreams(const CoreContext& context, const std::map<TaskId, records::TaskRecord>& tasks, AuditReport* report);

// Copies a task's stream, with placeholders for lost entries. Calls `flush` after each write.
absl::Status RepairStream(const CoreContext& from, CoreContext& to, TaskId task,
                          absl::FunctionRef<absl::Status()> flush);

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_CORE_OUTPUT_RECOVERY_H_

#ifndef PENSTOCK_BROKER_API_WORKFLOWS_ENQUEUED_SIGNALS_H_
#define PENSTOCK_BROKER_API_WORKFLOWS_ENQUEUED_SIGNALS_H_

#include "broker/api/tasks/convert.h"

namespace penstock::broker::workflows {

// Validates each TaskSpec.signal, and moves it from its task's spec to EnqueueCommand::signals. `field` names the list
// or, without `is_list`, the only task.
absl::Status ExtractSignals(const FieldPath& field, bool is_list, const v1::TaskSpec* const* specs,
                            const ApiLimits& limits, Sized<EnqueueCommand>* sized);

// The error for a signal in a task that is not enqueued directly.
absl::Status RejectSignal(const FieldPath& task);

}  // namespace penstock::broker::workflows

#endif  // PENSTOCK_BROKER_API_WORKFLOWS_ENQUEUED_SIGNALS_H_

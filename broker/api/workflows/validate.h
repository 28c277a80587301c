#ifndef PENSTOCK_BROKER_API_WORKFLOWS_VALIDATE_H_
#define PENSTOCK_BROKER_API_WORKFLOWS_VALIDATE_H_

// Validates graphs and children. The core enqueues their tasks later, without checking the fields again.

#include <string_view>

#include "absl/status/status.h"
#include "broker/api/api_limits.h"
#include "broker/api/fields.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::workflows {

absl::Status CheckStepName(const FieldPath& field, std::string_view name);
absl::Status CheckSignalName(const FieldPath& field, std::string_view name);

// Checks spec.workflow and all tasks in it. The caller checks the other fields of `spec`. `now` is wall time.
absl::Status CheckGraph(const FieldPath& at, const v1::TaskSpec& spec, const ApiLimits& limits, Time now);
// Checks a child of a durable handler. Only the core can check it against its ancestors.
absl::Status CheckChild(const FieldPath& at, const v1::TaskSpec& spec, const ApiLimits& limits, Time now);

}  // namespace penstock::broker::workflows

#endif  // PENSTOCK_BROKER_API_WORKFLOWS_VALIDATE_H_

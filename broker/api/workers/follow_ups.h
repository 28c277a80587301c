#ifndef PENSTOCK_BROKER_API_WORKERS_FOLLOW_UPS_H_
#define PENSTOCK_BROKER_API_WORKERS_FOLLOW_UPS_H_

// Validates the follow-up tasks that are stored with a step or a checkpoint. Every later run includes them in its
// completion, so an invalid one would make the task impossible to complete.

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "broker/api/fields.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {

struct Pass;

using FollowUpSpecs = google::protobuf::RepeatedPtrField<v1::TaskSpec>;

// Also for the follow-up tasks of a completion.
absl::Status CheckFollowUpCount(const FieldPath& at, const FollowUpSpecs& tasks, const ApiLimits& limits);
// `remedy` ends the message for tasks that are too large. `now` is wall time.
absl::Status CheckStoredFollowUps(const FieldPath& at, const FollowUpSpecs& tasks, const ApiLimits& limits, Time now,
                                  std::string_view remedy);
// A null `pass` may do everything.
absl::Status CheckMayEnqueueFollowUps(const Pass* pass, const FollowUpSpecs& tasks);
// Applies both checks, and returns TaskCheckpoint::follow_ups.
absl::StatusOr<std::string> ToCheckpointFollowUps(const FieldPath& at, bool has_checkpoint, const FollowUpSpecs& tasks,
                                                  const ApiLimits& limits, Time now, const Pass* pass);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_WORKERS_FOLLOW_UPS_H_

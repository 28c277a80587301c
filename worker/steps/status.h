#ifndef PENSTOCK_WORKER_STEPS_STATUS_H_
#define PENSTOCK_WORKER_STEPS_STATUS_H_

// The special statuses of durable steps. A handler returns them like any other.

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "common/task_id.h"

namespace penstock {

// Whether the task has to wait. This is not a failure: the handler returns, and runs again when the wait is over.
bool IsSuspended(const absl::Status& status);

// Whether a step with max_attempts 1 had started in a run that ended without its outcome. It may have had its effect.
bool IsStepInterrupted(const absl::Status& status);

struct ChildFailure {
  std::string step = {};
  TaskId task = {};  // of a fan-out: the first child that failed
  std::string error_type = {};
  std::string error_message = {};
};

// The details if a child of Call, Map or Select failed. If the handler returns such a status, its task is dead at once.
std::optional<ChildFailure> ChildFailureOf(const absl::Status& status);

namespace steps {

// Why a run cannot continue its workflow.
struct Stop {
  enum Reason { kNone, kMismatch, kInvalidStep };  // as in v1::StopReason

  Reason reason = kNone;
  std::string step = {};
};

// Names the step in `problem`. If the handler returns the result, the workflow stops.
absl::Status StoppedStatus(Stop::Reason reason, const std::string& step, const absl::Status& problem);
Stop StopOf(const absl::Status& status);
absl::Status SuspendedStatus();
absl::Status InterruptedStatus(const std::string& step);
absl::Status ChildFailedStatus(const ChildFailure& failure);

}  // namespace steps
}  // namespace penstock

#endif  // PENSTOCK_WORKER_STEPS_STATUS_H_

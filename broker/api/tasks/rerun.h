#ifndef PENSTOCK_BROKER_API_TASKS_RERUN_H_
#define PENSTOCK_BROKER_API_TASKS_RERUN_H_

#include <functional>
#include <memory>
#include <optional>

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/tasks/task_walk.h"
#include "broker/core/command.h"
#include "common/access/policy.h"

namespace penstock::broker {

// The enqueue that runs a finished task again. FailedPrecondition: it is not finished, or its input is not there, or is
// not taken any more.
absl::StatusOr<Sized<EnqueueCommand>> ToRerun(v1::Task task, ApiLimits limits);

// The grant, if any, must cover the steps of a graph and the source of a dead letter.
absl::Status CheckRerunPermission(const std::optional<Grant>& grant, const v1::Task& task);
// The new task of the enqueue with this index, in the reply to commands of ToRerun.
absl::StatusOr<TaskId> RerunTaskOf(const Reply& reply, size_t index);

// Enqueues the input of a finished task once more. A repeated call with the same `request` (empty: none) gives the same
// task. Calls `done` once with the new task. Errors: as above; AlreadyExists: another task has its unique key.
// `principal` and `is_producer` are those of EnqueueCommand.
void Rerun(std::shared_ptr<TaskSource> source, const ApiLimits& limits, TaskId task, RequestId request,
           const std::optional<Grant>& grant, std::function<void(absl::StatusOr<TaskId>)> done,
           std::shared_ptr<const std::string> principal = nullptr, bool is_producer = false);

// Whether Rerun failed because the queue takes no such task until an operator changes it: the queue drains, or the task
// is larger than its whole limit.
bool RerunNeedsOperator(const absl::Status& status);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_RERUN_H_

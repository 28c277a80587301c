#include "broker/api/workers/follow_ups.h"

#include "broker/api/access/gate.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/workflows/permissions.h"
#include "broker/model/task_checkpoint.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/worker_service.pb.h"

namespace penstock::broker {

absl::Status CheckFollowUpCount(const FieldPath& at, const FollowUpSpecs& tasks, const ApiLimits& limits) {
  if (static_cast<size_t>(tasks.size()) <= limits.enqueued_by_completion) return absl::OkStatus();
  return BadField(at, fmt::format("must have at most {} entries, got {}; for more tasks, use map in a workflow, or a "
                                  "client's enqueue_all",
                                  limits.enqueued_by_completion, tasks.size()));
}

absl::Status CheckStoredFollowUps(const FieldPath& at, const FollowUpSpecs& tasks, const ApiLimits& limits, Time now,
                                  std::string_view remedy) {
  if (tasks.empty()) return absl::OkStatus();
  RETURN_IF_ERROR(CheckFollowUpCount(at, tasks, limits));
  size_t bytes = 0;
  for (const v1::TaskSpec& task : tasks) {
    if (task.has_cache()) return BadField(at, "cannot use the cache; enqueue such a task with a client");
    bytes += task.ByteSizeLong();
  }
  if (bytes > kStoredFollowUpBytes) return BadField(at, fmt::format("must be at most 1 MiB in total; {}", remedy));
  return ToTasks(at, tasks, limits, now).status();
}

absl::Status CheckMayEnqueueFollowUps(const Pass* pass, const FollowUpSpecs& tasks) {
  if (pass == nullptr) return absl::OkStatus();
  for (const v1::TaskSpec& task : tasks) {
    RETURN_IF_ERROR(pass->grant.Check(Right::kSubmit, task.queue()));
    if (ReplacesDuplicate(task)) RETURN_IF_ERROR(CheckMayReplace(pass->grant, task.queue()));
    if (task.has_workflow()) RETURN_IF_ERROR(workflows::CheckGraphPermissions(pass->grant, task));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> ToCheckpointFollowUps(const FieldPath& at, bool has_checkpoint, const FollowUpSpecs& tasks,
                                                  const ApiLimits& limits, Time now, const Pass* pass) {
  if (tasks.empty()) return std::string();
  if (!has_checkpoint) return BadField(at, "requires checkpoint");
  RETURN_IF_ERROR(CheckStoredFollowUps(at, tasks, limits, now, "enqueue them with a client's enqueue_all"));
  RETURN_IF_ERROR(CheckMayEnqueueFollowUps(pass, tasks));
  v1::Delivery delivery;
  *delivery.mutable_follow_ups() = tasks;
  return delivery.SerializeAsString();
}

}  // namespace penstock::broker

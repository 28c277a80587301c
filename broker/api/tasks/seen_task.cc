#include "broker/api/tasks/seen_task.h"

#include <optional>

#include "broker/api/api.h"
#include "broker/api/fields.h"
#include "broker/api/tasks/task_walk.h"
#include "fmt/format.h"

namespace penstock::broker {

bool HasChangedSince(const v1::SeenTask& seen, const v1::Task& task) {
  return seen.revision() != task.revision() || seen.end_time().seconds() != task.end_time().seconds() ||
         seen.end_time().nanos() != task.end_time().nanos() || (seen.has_attempt() && seen.attempt() != task.attempt());
}

void RunIfUnchanged(Api& api, std::string_view task_id, const v1::SeenTask& seen, bool cancels, Call& call,
                    std::function<void()> run) {
  const std::optional<TaskId> id = TaskId::Parse(task_id);
  if (!id) return call.End(BadField(FieldPath("task_id"), "must be a task ID if `seen` is set"));
  const auto on_task = [&seen, cancels, &call, run = std::move(run)](const absl::StatusOr<v1::Task>& task) {
    if (!task.ok()) return absl::IsNotFound(task.status()) ? run() : call.End(task.status());
    if (!HasChangedSince(seen, *task) || (cancels && task->state() == v1::TASK_STATE_CANCELLED)) return run();
    call.End(absl::AbortedError(
        fmt::format("task {} has changed since you saw it, so nothing was done; review it again", task->task_id())));
  };
  // As in GetTask.
  ReadTaskNow(TaskSourceOf(api.context), *id, {.as_failed = AsFailed::kOnceCompleted}, on_task);
}

}  // namespace penstock::broker

#include "broker/api/lookup/task_type.h"

#include <optional>

#include "absl/algorithm/container.h"
#include "broker/api/api.h"
#include "broker/api/fields.h"
#include "broker/api/tasks/task_walk.h"
#include "fmt/format.h"

namespace penstock::broker::lookup {
namespace {

absl::Status CheckExactType(std::string_view type, const v1::Task& task) {
  // Of a task without retention, only the outcome may be left.
  if (type.empty() || task.spec().type().empty() || task.spec().type() == type) return absl::OkStatus();
  return absl::FailedPreconditionError(fmt::format("task {} has the type {}, not {}; check the task ID", task.task_id(),
                                                   task.spec().type(), CutEnd(type, 256)));
}

}  // namespace

absl::Status CheckType(std::string_view type, const v1::Task& task) {
  // A graph, which no worker runs, has no definition of its own. Callers read its result through that of a step.
  const auto has_worker = [](const v1::Attempt& attempt) { return !attempt.worker().empty(); };
  const bool is_graph = task.is_workflow() && task.worker().empty() && absl::c_none_of(task.attempts(), has_worker);
  return is_graph ? absl::OkStatus() : CheckExactType(type, task);
}

void RunIfTypeMatches(Api& api, std::string_view task_id, std::string_view type, Call& call,
                      std::function<void()> run) {
  const std::optional<TaskId> id = TaskId::Parse(task_id);
  if (!id) return run();
  ReadTaskNow(TaskSourceOf(api.context), *id, {}, [type, &call, run = std::move(run)](absl::StatusOr<v1::Task> task) {
    const absl::Status status = task.ok() ? CheckExactType(type, *task) : task.status();
    status.ok() || absl::IsNotFound(status) ? run() : call.End(status);
  });
}

}  // namespace penstock::broker::lookup

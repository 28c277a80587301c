#include "broker/core/releases/children.h"

#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "broker/core/dispatch/sessions.h"
#include "broker/core/releases/pins.h"
#include "broker/model/labels.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::releases {
namespace {

constexpr size_t kMaxMovedDescendants = 10'000;

// Its children that have not completed.
absl::StatusOr<std::vector<TaskId>> ListOpenChildren(flows::Env& env, TaskId parent) {
  ASSIGN_OR_RETURN(flows::Flow * flow, env.journals.Load(parent));
  std::vector<TaskId> children;
  for (const records::StepRecord& step : flow->journal.steps()) {
    if (!flows::IsMap(step)) {
      if (step.task_id() != 0 && step.state() != v1::STEP_STATE_COMPLETED) children.emplace_back(step.task_id());
      continue;
    }
    if (step.completed() == step.children()) continue;
    for (uint32_t first = 0; first < step.children(); first += flows::kPageChildren) {
      ASSIGN_OR_RETURN(const flows::ChildPage page, env.journals.ReadPage(*flow, step, first));
      for (size_t slot = 0; slot < page.ids.size(); ++slot) {
        if (page.states[slot] != v1::STEP_STATE_COMPLETED) children.push_back(page.ids[slot]);
      }
    }
  }
  return children;
}

}  // namespace

bool Handles(const Session& worker, std::string_view queue, std::string_view type, std::string_view labels) {
  if (worker.release.empty()) return false;
  const auto has_type = [type](const HandledType& handled) { return handled.type == type; };
  const auto has_label = [&worker](std::string_view line) {
    const size_t equals = line.find('=');
    const auto found = worker.labels.find(std::string(line.substr(0, equals)));
    return found != worker.labels.end() && found->second == line.substr(equals + 1);
  };
  return absl::c_linear_search(worker.queues, queue) && absl::c_any_of(worker.types, has_type) &&
         absl::c_all_of(SplitLabels(labels), has_label);
}

absl::Status PinChildren(flows::Env& env, TaskId parent) {
  if (env.inheriting_children.empty()) return absl::OkStatus();
  const std::vector<TaskId> children = std::exchange(env.inheriting_children, {});
  const auto task = env.lifecycle.Load(parent);
  if (!task.ok()) return absl::IsNotFound(task.status()) ? absl::OkStatus() : task.status();
  if (!task->record || task->record->release().empty()) return absl::OkStatus();
  env.enqueuer.CloseBlock();
  return PinTasks(env, children, task->record->release());
}

absl::StatusOr<std::vector<TaskId>> FindPinnedDescendants(flows::Env& env, const Lifecycle::StoredTask& task) {
  const std::string& release = task.record->release();
  std::vector<TaskId> found;
  std::vector<TaskId> parents;
  if (!release.empty() && task.record->has_journal()) parents.push_back(task.id);
  for (size_t next = 0; next < parents.size(); ++next) {
    ASSIGN_OR_RETURN(const std::vector<TaskId> children, ListOpenChildren(env, parents[next]));
    for (const TaskId id : children) {
      const auto child = env.lifecycle.Load(id);
      if (absl::IsNotFound(child.status())) continue;
      RETURN_IF_ERROR(child.status());
      if (!child->record || child->record->release() != release) continue;
      if (found.size() == kMaxMovedDescendants) {
        return absl::FailedPreconditionError(fmt::format(
            "more than {} of its descendants are pinned to release {}; move that release in bulk, and then this task",
            kMaxMovedDescendants, release));
      }
      found.push_back(id);
      if (child->record->has_journal()) parents.push_back(id);
    }
  }
  return found;
}

absl::Status PinTasks(flows::Env& env, const std::vector<TaskId>& tasks, std::string_view release) {
  for (const TaskId id : tasks) {
    auto task = env.lifecycle.Load(id);
    absl::Status status = task.status();
    if (task.ok()) {
      ASSIGN_OR_RETURN(const TypeId type, StartedType(env, task->lane.queue, task->type, release));
      status = env.lifecycle.Repin(*std::move(task), type, /*redrive=*/false).status();
    }
    if (!absl::IsNotFound(status)) RETURN_IF_ERROR(status);
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::releases

#include "broker/core/flows/key_deadlock.h"

#include <algorithm>
#include <vector>

#include "common/name_hash.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

constexpr size_t kDeadlockSearchTasks = 64;

// The holder of the task's key, and its running children. What cannot be read is reported when the task advances.
std::vector<TaskId> AwaitedBy(Env& env, TaskId id) {
  std::vector<TaskId> awaited;
  env.Spend(1);
  const auto task = env.lifecycle.Load(id);
  if (!task.ok()) return awaited;
  const Lane* lane = task->lane.fifo ? env.context.state.FindLane(task->lane) : nullptr;
  if (lane != nullptr && lane->hold() != nullptr) awaited.push_back(lane->hold()->task);
  if (!task->record || !task->record->has_steps()) return awaited;
  const auto flow = env.journals.Load(id);
  if (!flow.ok()) return awaited;
  env.enqueuer.CloseBlock();  // its children may be in the open block
  for (const StepRecord& step : (*flow)->journal.steps()) {
    if (!IsRunning(step) || step.cancelling() || awaited.size() >= kDeadlockSearchTasks) continue;
    if (HasOneChild(step)) awaited.emplace_back(step.task_id());
    const auto page = env.journals.ReadPage(**flow, step, 0);
    for (size_t slot = 0; page.ok() && slot < page->ids.size(); ++slot) {
      if (page->states[slot] == v1::STEP_STATE_RUNNING) awaited.push_back(page->ids[slot]);
    }
  }
  return awaited;
}

bool AwaitsAny(Env& env, TaskId task, const std::vector<TaskId>& targets) {
  std::vector<TaskId> found = {task};
  for (size_t i = 0; i < found.size(); ++i) {
    for (const TaskId next : AwaitedBy(env, found[i])) {
      if (std::count(targets.begin(), targets.end(), next) > 0) return true;
      if (found.size() < kDeadlockSearchTasks && std::count(found.begin(), found.end(), next) == 0)
        found.push_back(next);
    }
  }
  return false;
}

}  // namespace

absl::Status CheckKeyDeadlock(Env& env, const Flow& flow, const v1::TaskSpec& child) {
  CoreState& state = env.context.state;
  const QueueState* queue = state.FindQueue(child.queue().empty() ? flow.definition->spec.queue() : child.queue());
  const Lane* lane = queue == nullptr ? nullptr : state.FindLane(LaneKey::Fifo(queue->id, NameHash(child.key())));
  if (lane == nullptr) return absl::OkStatus();
  std::vector<TaskId> keyed_ancestors;
  for (TaskId id = flow.id; !id.empty();) {
    const auto ancestor = env.lifecycle.Load(id);
    if (!ancestor.ok() || ancestor->block == nullptr) break;  // deleted, so it holds no key
    if (ancestor->lane == lane->key) {
      return absl::InvalidArgumentError(fmt::format(
          "the child could never run, because its ancestor {} holds the same FIFO key in queue {}; use another key",
          id.ToString(), queue->name));
    }
    if (ancestor->lane.fifo) keyed_ancestors.push_back(id);
    id = TaskId(ancestor->extras().parent.task);
  }
  if (keyed_ancestors.empty() || lane->hold() == nullptr) return absl::OkStatus();
  const TaskId holder = lane->hold()->task;
  if (!AwaitsAny(env, holder, keyed_ancestors)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      fmt::format("deadlock: workflow {} holds the child's FIFO key in queue {}, and waits for a key that this "
                  "workflow holds; take keys in the same order",
                  holder.ToString(), queue->name));
}

}  // namespace penstock::broker::flows

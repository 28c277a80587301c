#include "worker/steps/late_steps.h"

#include <utility>

#include "common/mutex.h"

namespace penstock::steps {
namespace {

// Entries remain if other workers finish the tasks. Losing one costs one more run.
constexpr size_t kLateTasksMax = 100'000;

struct LateTasks {
  static LateTasks& Get() {
    static LateTasks& table = *new LateTasks;
    return table;
  }

  Mutex mu;
  std::map<TaskId, LateSteps> steps ABSL_GUARDED_BY(mu);
};

}  // namespace

void RememberLateSteps(TaskId task, LateSteps late) {
  LateTasks& table = LateTasks::Get();
  MutexLock lock(table.mu);
  if (table.steps.size() >= kLateTasksMax) table.steps.erase(table.steps.begin());
  table.steps[task] = std::move(late);
}

LateSteps TakeLateSteps(TaskId task) {
  LateTasks& table = LateTasks::Get();
  MutexLock lock(table.mu);
  auto node = table.steps.extract(task);
  return node ? std::move(node.mapped()) : LateSteps();
}

}  // namespace penstock::steps

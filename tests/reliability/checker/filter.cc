#include "tests/reliability/checker/filter.h"

#include <string>

namespace penstock::histcheck {

bool MayFit(const Event& filter, const Event& task) {
  return filter.q == task.q && (filter.type.empty() || filter.type == task.type) &&
         (filter.key.empty() || filter.key == task.key) && (filter.group.empty() || filter.group == task.group) &&
         (filter.where.empty() || filter.where == "n=" + std::to_string(task.n));
}

bool HasState(const Event& filter, const std::string& state) {
  return filter.states.empty() || ("," + filter.states + ",").find("," + state + ",") != std::string::npos;
}

bool SurelyFits(const Event& filter, const Task& task) {
  return task.enqueue != nullptr && task.enqueue->fresh() && task.enqueue->answer->t < filter.t && !task.changed() &&
         !task.shaky && filter.error.empty() && MayFit(filter, *task.enqueue->asked);
}

bool SurelyWaited(const Index& index, const Event& filter, const Task& task, const Event& moment) {
  const Event& enqueued = *task.enqueue->asked;
  const bool delayed = enqueued.run_time > 0 || enqueued.delay > 0;
  const bool scheduled = enqueued.run_time > moment.t && !index.clock_was_wrong;
  const bool state = (HasState(filter, "available") && (HasState(filter, "scheduled") || !delayed)) ||
                     (HasState(filter, "scheduled") && scheduled);
  return state && index.SurelyUntouched(task, &moment) && !index.Redriven(task, 0);
}

bool SurelyLeft(const Index& index, const Event& filter, const Task& task, const char* state) {
  // Of other finished tasks neither payload, key nor group are kept.
  const bool by_spec = !filter.where.empty() || !filter.key.empty() || !filter.group.empty();
  if (by_spec && std::string_view(state) != "dead") return false;
  return HasState(filter, state) && task.end != nullptr && task.end->state == state && task.end->until > 0 &&
         task.end->until < filter.t;
}

}  // namespace penstock::histcheck

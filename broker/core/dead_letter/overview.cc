#include "broker/core/dead_letter/overview.h"

#include <algorithm>

#include "penstock/v1/task.pb.h"

namespace penstock::broker::dead_letter {

std::string SourceOf(const Lifecycle::StoredTask& task) {
  v1::TaskSpec spec;
  // Dead-lettering updates a task that has run. In other tasks, the header came from a producer or a rerun.
  if (task.changed == nullptr || !task.record || !task.record->handed_out() || !ParseRecord(task.spec(), &spec).ok())
    return "";
  const auto source = spec.headers().find(kDeadLetterSourceHeader);
  return source == spec.headers().end() || source->second == spec.queue() ? "" : source->second;
}

const Overview::Sources& Overview::sources() {
  constexpr size_t kSourcesShown = 100;
  if (sources_) return *sources_;
  Sources& sources = sources_.emplace();
  for (const auto& [name, queue] : state_.queues()) {
    if (queue->settings.dead_letter_queue.empty()) continue;
    std::vector<std::string>& names = sources[queue->settings.dead_letter_queue];
    if (names.size() < kSourcesShown) names.push_back(name);
  }
  return sources;
}

// Dead letters wait with timers, so fresh tasks are the queue's own. Its delayed and retried tasks have timers too;
// the first task of a lane stands for all of them.
Overview::OwnTasks Overview::FindOwnTasks(const QueueState& queue) {
  OwnTasks own;
  if (queue.counters.enqueued_total == 0 && queue.pinned.empty()) return own;
  int lanes_left = 4'096;
  int loads_left = 16;
  for (const LaneId id : queue.lanes) {
    if (lanes_left-- == 0) break;
    Lane* lane = state_.FindLane(id);
    if (lane->fresh_count + lane->timed_due() == 0) continue;
    own.count += lane->fresh_count;
    const std::optional<TaskId> first = --loads_left >= 0 ? dispatcher_.deliverer().FirstOf(lane) : std::nullopt;
    const auto task = first ? lifecycle_.Load(*first) : absl::NotFoundError("");
    if (!task.ok()) {
      own.all_types_known = own.all_types_known && lane->fresh_count == 0;
    } else if (lane->fresh_count > 0 || SourceOf(*task).empty() || !task->record->release().empty()) {
      own.types.emplace_back(state_.TypeName(task->type));
      if (lane->fresh_count == 0) own.count += lane->timed_due();
    }
  }
  return own;
}

void Overview::Describe(const QueueState& queue, QueueView* view) {
  const auto found = sources().find(queue.name);
  if (found == sources().end()) return;
  view->dead_letter_sources = found->second;
  const OwnTasks own = FindOwnTasks(queue);
  view->dead_lettered = queue.counters.available - std::min(own.count, queue.counters.available);
  if (view->dead_lettered == 0 || view->unhandled_types.empty()) return;
  view->dead_letters_unhandled = true;
  if (!own.all_types_known) return;
  std::erase_if(view->unhandled_types, [&](const std::string& entry) {
    return std::find(own.types.begin(), own.types.end(), entry.substr(0, entry.find(' '))) == own.types.end();
  });
}

}  // namespace penstock::broker::dead_letter

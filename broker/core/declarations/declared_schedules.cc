#include "broker/core/declarations/declared_schedules.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "broker/storage/wire_fields.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::declarations {
namespace {

constexpr Span kCheckInterval = 10 * kSecond;
// Longer than a restart of a worker takes.
constexpr Span kAbandonedGrace = 5 * kMinute;

bool AnyStep(const v1::TaskSpec& graph, std::string_view graph_queue,
             absl::FunctionRef<bool(std::string_view queue, std::string_view type)> matches) {
  const auto& steps = graph.workflow().steps();
  return std::any_of(steps.begin(), steps.end(), [&](const v1::WorkflowStep& step) {
    const std::string_view queue = step.task().queue().empty() ? graph_queue : step.task().queue();
    return matches(queue, step.task().type()) || AnyStep(step.task(), queue, matches);
  });
}

}  // namespace

void DeclaredSchedules::AddWorker(const OpenSessionCommand& hello, SessionNumber worker) {
  if (hello.declared_schedules == nullptr) return;
  Code code{*hello.declared_schedules, hello.queues, {}, hello.queues_without_administer};
  for (const HandledType& type : hello.types) code.types.push_back(type.type);
  for (auto* names : {&code.schedules, &code.queues, &code.types}) std::sort(names->begin(), names->end());
  if (hello.resume) {
    for (auto& [other, workers] : pools_) workers.erase(worker);
  }
  pools_[std::move(code)].insert(worker);
  schedules_.size() == 0 ? CheckSoon() : Check();
}

void DeclaredSchedules::CheckSoon() {
  // A check visits every schedule and worker, so large installations check less often.
  const auto hundreds = static_cast<Span>((schedules_.size() + sessions_.all().size()) / 100);
  next_check_ = std::min(next_check_, last_check_ + hundreds * 10 * kMilli);
}

bool DeclaredSchedules::MayDeclare(const Pool& pool, const ScheduleView& schedule) const {
  const std::vector<std::string>& queues = pool.first.queues;
  return !context_.options.isolates_queues() ||
         std::binary_search(queues.begin(), queues.end(), schedule.definition->task.queue);
}

bool DeclaredSchedules::AnyPool(const ScheduleView& schedule, PoolTest test) const {
  const auto matches = [&](std::string_view queue, std::string_view type) {
    return std::any_of(pools_.begin(), pools_.end(), [&](const Pool& pool) {
      const Code& code = pool.first;
      return MayDeclare(pool, schedule) && test(pool, std::binary_search(code.queues.begin(), code.queues.end(), queue),
                                                std::binary_search(code.types.begin(), code.types.end(), type));
    });
  };
  const ScheduledTask& task = schedule.definition->task;
  if (FindBytesField(task.spec, v1::TaskSpec::kWorkflowFieldNumber).empty()) return matches(task.queue, task.type);
  v1::TaskSpec graph;
  return graph.ParseFromString(task.spec) && AnyStep(graph, task.queue, matches);
}

bool DeclaredSchedules::IsReplaced(const ScheduleView& schedule) const {
  return AnyPool(schedule, [&](const Pool& pool, bool has_queue, bool has_type) {
    return has_queue && has_type && *pool.second.rbegin() > schedule.declarer;
  });
}

bool DeclaredSchedules::IsAbandoned(const ScheduleView& schedule) const {
  const bool piles_up = schedules_.HasUnfinishedTask(schedule);
  return AnyPool(schedule, [&](const Pool& pool, bool has_queue, bool has_type) {
    if (has_queue) return has_type || piles_up;
    return has_type && piles_up && !pool.first.schedules.empty();
  });
}

absl::flat_hash_set<const ScheduleView*> DeclaredSchedules::CollectDeclared() {
  absl::flat_hash_map<std::string_view, std::vector<const Pool*>> by_name;
  for (const Pool& pool : pools_) {
    for (const std::string& name : pool.first.schedules) by_name[name].push_back(&pool);
  }
  absl::flat_hash_set<const ScheduleView*> declared;
  schedules_.SetDeclaredBy([&](const ScheduleView& schedule) {
    const std::string_view name = schedule.name;
    SessionNumber newest;
    // A name that another team holds is stored as NAME@QUEUE.
    for (const Pool* pool : by_name[name.substr(0, name.find('@'))]) {
      if (!MayDeclare(*pool, schedule)) continue;
      schedules_.Declare(name, *pool->second.rbegin());
      declared.insert(&schedule);
      // Without the permission, the worker leaves the definition to a deploy step.
      if (std::ranges::contains(pool->first.queues_without_administer, schedule.definition->task.queue)) continue;
      newest = std::max(newest, *pool->second.rbegin());
    }
    return newest.empty() ? std::string_view() : std::string_view(sessions_.Find(newest)->worker_name);
  });
  return declared;
}

void DeclaredSchedules::Check() {
  last_check_ = context_.now.elapsed;
  next_check_ = last_check_ + kCheckInterval;
  for (auto& [code, workers] : pools_) {
    std::erase_if(workers, [this](SessionNumber number) {
      const Session* session = sessions_.Find(number);
      return session == nullptr || !session->connected();
    });
  }
  const size_t left = std::erase_if(pools_, [](const Pool& pool) { return pool.second.empty(); });
  const auto abandoned_before = std::exchange(abandoned_since_, {});
  if (pools_.empty() && left == 0) return;

  const auto declared = CollectDeclared();
  for (const auto& [number, session] : sessions_.all()) {
    if (session->awaited) return;  // after a restart of the broker, a declarer may still reconnect
  }
  schedules_.ForEach([&](const ScheduleView& schedule) {
    if (schedule.declarer.empty() || schedule.next == kNever || declared.contains(&schedule)) return;
    if (IsReplaced(schedule)) return schedules_.Suspend(schedule.name);
    if (!IsAbandoned(schedule)) return;
    const auto found = abandoned_before.find(schedule.name);
    const Time since = found == abandoned_before.end() ? context_.now.wall : found->second;
    if (context_.now.wall - since >= kAbandonedGrace) return schedules_.Suspend(schedule.name);
    abandoned_since_[schedule.name] = since;
  });
}

}  // namespace penstock::broker::declarations

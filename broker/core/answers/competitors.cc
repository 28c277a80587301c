#include "broker/core/answers/competitors.h"

#include <algorithm>
#include <cmath>

namespace penstock::broker {

Competitors::Competitors(CoreContext& context, QueueId queue, int urgency, TypeId type, Time since)
    : context_(context),
      queue_(queue),
      urgency_(urgency),
      since_(since),
      measured_run_(MeasuredRun(type)),
      run_(measured_run_ > 0 ? measured_run_ : kUsualRun) {}

double Competitors::MeasuredRun(TypeId type) const {
  const RunSketch* sketch = context_.state.run_sketches().Find(context_.state.BaseType(type));
  return sketch == nullptr ? 0 : std::max<double>(sketch->mean(), kShortestRun);
}

void Competitors::Add(const Lane& lane, const Share* share) {
  const LaneClass& lane_class = *lane.ready->owner;
  Backlog* backlog = &levels_[static_cast<size_t>(lane_class.urgency)];
  if (lane_class.urgency == urgency_) {
    const auto [other, added] = queues_.try_emplace(lane_class.queue);
    if (added) {
      const Subscription& subscription = *share->subscription;
      const auto own = subscription.shares.find({queue_, urgency_});
      const Span own_time = own == subscription.shares.end() ? subscription.levels[static_cast<size_t>(urgency_)].floor
                                                             : ReadyIndex::TimeUsed(*own->second, context_.now.wall);
      other->second.lead = ReadyIndex::TimeUsed(*share, context_.now.wall) - own_time;
    }
    if (lane.ready_since <= since_) other->second.older = true;
    backlog = &other->second.backlog;
  }
  const uint64_t waiting = lane.fresh_count + lane.timed_due();
  const auto tasks = static_cast<double>(waiting);
  const double run = MeasuredRun(lane_class.type);
  backlog->tasks += tasks;
  backlog->time += tasks * (run > 0 ? run : run_);
  backlog->types[context_.state.BaseType(lane_class.type)] += tasks;
  if (lane_class.queue == queue_) {
    backlog->in_own_queue += tasks;
  } else {
    tasks_in_other_queues_ += waiting;
  }
}

double Competitors::Backlog::Take(double count, Ahead* ahead) const {
  const double part = std::clamp(count / tasks, 0.0, 1.0);
  ahead->own_queue += part * in_own_queue;
  ahead->other_queues += part * (tasks - in_own_queue);
  for (const auto& [type, of_type] : types) ahead->types[type] += part * of_type;
  return part * time;
}

Competitors::Ahead Competitors::CountAhead(double peers) const {
  Ahead ahead;
  const double own_time = peers * run_;
  double time = own_time;
  for (const auto& [id, queue] : queues_) {
    if (queue.backlog.tasks == 0) continue;
    const double turns = (own_time - static_cast<double>(queue.lead)) / queue.backlog.mean();
    time += queue.backlog.Take(queue.older ? std::floor(turns) + 1 : std::ceil(turns), &ahead);
  }
  CountOtherPriorities(time, &ahead);
  return ahead;
}

void Competitors::CountOtherPriorities(double time, Ahead* ahead) const {
  const auto own = static_cast<size_t>(urgency_);
  const auto has_time = [](double left) { return left > 0; };
  std::array<double, kUrgencies> left{};
  std::ranges::transform(levels_, left.begin(), &Backlog::time);
  const auto first = static_cast<size_t>(std::ranges::find_if(left, has_time) - left.begin());
  // Tasks of unknown length are assumed to be like the urgent ones.
  const double run = measured_run_ == 0 && first < own ? levels_[first].mean() : run_;
  // While more urgent tasks wait, the task also needs the credit for its own run.
  left[own] = (time / run_ + 1) * run;
  // In each round, the priorities with work left share the time until one of them has run out.
  while (true) {
    const auto top = static_cast<size_t>(std::ranges::find_if(left, has_time) - left.begin());
    if (left[own] <= (top == own ? run : 0)) break;
    const double top_parts = std::max<double>(kUrgentParts * (std::ranges::count_if(left, has_time) - 1), 1);
    const auto parts = [&](size_t level) { return level == top ? top_parts : 1; };
    const auto limit = [&](size_t level) { return level == top && top == own ? run : 0; };
    size_t ends = own;
    const auto lasts = [&](size_t level) { return (left[level] - limit(level)) / parts(level); };
    for (size_t level = top; level < left.size(); ++level) {
      if (has_time(left[level]) && lasts(level) < lasts(ends)) ends = level;
    }
    const double round = lasts(ends);
    for (size_t level = top; level < left.size(); ++level) {
      left[level] = level == ends ? 0 : std::max(left[level] - round * parts(level), 0.0);
    }
  }
  for (size_t level = 0; level < left.size(); ++level) {
    const Backlog& backlog = levels_[level];
    if (backlog.tasks == 0) continue;
    const double tasks = (backlog.time - left[level]) / backlog.mean();
    backlog.Take(level < own ? std::round(tasks) : std::floor(tasks), ahead);
  }
}

}  // namespace penstock::broker

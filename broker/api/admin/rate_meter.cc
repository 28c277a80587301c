#include "broker/api/admin/rate_meter.h"

#include <iterator>
#include <utility>

namespace penstock::broker {
namespace {

constexpr absl::Duration kWindow = absl::Seconds(10);
constexpr absl::Duration kShortestStep = absl::Milliseconds(500);

}  // namespace

void RateMeter::Sample(const StatusReply& status, const Now& now) {
  Moment moment;
  moment.elapsed = now.elapsed;
  moment.queues.reserve(status.queues.size());
  for (const QueueView& queue : status.queues) {
    const QueueCounters& counters = queue.counters;
    const Totals totals = {counters.enqueued_total,
                           counters.completed_total + counters.cancelled_total + counters.dead_total};
    moment.queues.emplace(queue.id, totals);
  }
  MutexLock lock(mu_);
  if (!moments_.empty() && now.elapsed - moments_.back().elapsed < kShortestStep) return;
  moments_.push_back(std::move(moment));
  // The oldest stays until the next is old enough to stand for the window.
  while (moments_.size() > 2 && now.elapsed - moments_[1].elapsed >= kWindow) moments_.pop_front();
}

Rates RateMeter::OfQueue(QueueId queue) const {
  MutexLock lock(mu_);
  if (moments_.empty()) return {};
  const Queues& queues = moments_.back().queues;
  const auto found = queues.find(queue);
  return found == queues.end() ? Rates() : Of(found, std::next(found));
}

Rates RateMeter::OfAll() const {
  MutexLock lock(mu_);
  return moments_.empty() ? Rates() : Of(moments_.back().queues.begin(), moments_.back().queues.end());
}

Rates RateMeter::Of(Queues::const_iterator begin, Queues::const_iterator end) const {
  if (moments_.size() < 2) return {};
  // A queue that was deleted meanwhile takes its totals with it; one that was not there yet had counted nothing.
  Totals then, now;
  for (auto queue = begin; queue != end; ++queue) {
    now.enqueued += queue->second.enqueued;
    now.finished += queue->second.finished;
    const auto before = moments_.front().queues.find(queue->first);
    if (before == moments_.front().queues.end()) continue;
    then.enqueued += before->second.enqueued;
    then.finished += before->second.finished;
  }
  const double seconds = absl::ToDoubleSeconds(moments_.back().elapsed - moments_.front().elapsed);
  // Totals shrink when a commit is lost.
  auto rate = [seconds](uint64_t before, uint64_t after) {
    return after <= before ? 0 : static_cast<double>(after - before) / seconds;
  };
  return {rate(then.enqueued, now.enqueued), rate(then.finished, now.finished)};
}

}  // namespace penstock::broker

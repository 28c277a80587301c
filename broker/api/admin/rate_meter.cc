#include "broker/api/admin/rate_meter.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace penstock::broker {
namespace {

constexpr absl::Duration kWindow = absl::Seconds(10);
constexpr absl::Duration kShortestStep = absl::Milliseconds(500);
// A trickle is a few tasks at a time, too far apart for the window. Anything larger is a burst, whose rate should
// drop to zero when it is over.
constexpr uint64_t kTrickleTasksMax = 10;
constexpr Span kTrickleGapMax = 2 * kMinute;

}  // namespace

void RateMeter::Total::Update(uint64_t total, Span now) {
  if (total > value) {
    gap = increase == 0 ? 0 : now - increased_at;
    increase = total - value;
    increased_at = now;
  }
  value = total;
}

double RateMeter::Total::RateSince(const Total& before, Span then, Span now) const {
  const auto rate = [](uint64_t count, Span span) {
    return static_cast<double>(count) * kSecond / static_cast<double>(span);
  };
  const bool trickles = increase <= kTrickleTasksMax && gap > ToMicros(kWindow) && gap <= kTrickleGapMax;
  if (trickles && now - increased_at < 2 * gap) return rate(increase, std::max(gap, now - increased_at));
  // Totals shrink when a commit is lost.
  return rate(value - std::min(value, before.value), now - then);
}

void RateMeter::Sample(const StatusReply& status, const Now& now) {
  MutexLock lock(mu_);
  if (!moments_.empty() && now.elapsed - moments_.back().elapsed < kShortestStep) return;
  Moment moment;
  moment.elapsed = now.elapsed;
  moment.queues.reserve(status.queues.size());
  for (const QueueView& queue : status.queues) {
    const QueueCounters& counters = queue.counters;
    Totals totals = moments_.empty() ? Totals() : moments_.back().Of(queue.id);
    totals.enqueued.Update(counters.enqueued_total, ToMicros(now.elapsed));
    totals.finished.Update(counters.completed_total + counters.cancelled_total + counters.dead_total,
                           ToMicros(now.elapsed));
    moment.queues.emplace(queue.id, totals);
  }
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
  const Span then = ToMicros(moments_.front().elapsed);
  const Span now = ToMicros(moments_.back().elapsed);
  Rates sum;
  for (auto queue = begin; queue != end; ++queue) {
    const Totals before = moments_.front().Of(queue->first);
    sum.enqueue += queue->second.enqueued.RateSince(before.enqueued, then, now);
    sum.finish += queue->second.finished.RateSince(before.finished, then, now);
  }
  return sum;
}

}  // namespace penstock::broker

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

double RateMeter::Total::RateSince(Span then, Span now) const {
  const auto rate = [](uint64_t count, Span span) {
    return static_cast<double>(count) * kSecond / static_cast<double>(span);
  };
  const bool trickles = increase <= kTrickleTasksMax && gap > ToMicros(kWindow) && gap <= kTrickleGapMax;
  if (trickles && now - increased_at < 2 * gap) return rate(increase, std::max(gap, now - increased_at));
  // Totals shrink when a commit is lost.
  return rate(value - std::min(value, base), now - then);
}

void RateMeter::Sample(const std::vector<QueueSample>& changes, const Now& now) {
  MutexLock lock(mu_);
  for (const QueueSample& queue : changes) {
    if (queue.deleted) {
      queues_.erase(queue.id);
      pending_.erase(queue.id);
      for (Moment& moment : moments_) moment.changes.erase(queue.id);
    } else {
      const QueueCounters& counters = queue.counters;
      pending_[queue.id] = {counters.enqueued_total,
                            counters.completed_total + counters.cancelled_total + counters.dead_total};
    }
  }
  if (!moments_.empty() && now.elapsed - moments_.back().elapsed < kShortestStep) return;
  for (const auto& [id, values] : pending_) {
    Totals& totals = queues_[id];
    totals.enqueued.Update(values.enqueued, ToMicros(now.elapsed));
    totals.finished.Update(values.finished, ToMicros(now.elapsed));
  }
  moments_.push_back({now.elapsed, std::exchange(pending_, {})});
  if (moments_.size() == 1) UpdateBases();
  // The oldest stays until the next is old enough to stand for the window.
  while (moments_.size() > 2 && now.elapsed - moments_[1].elapsed >= kWindow) {
    moments_.pop_front();
    UpdateBases();
  }
}

void RateMeter::UpdateBases() {
  for (const auto& [id, values] : moments_.front().changes) {
    Totals& totals = queues_[id];
    totals.enqueued.base = values.enqueued;
    totals.finished.base = values.finished;
  }
}

Rates RateMeter::OfQueue(QueueId queue) const {
  MutexLock lock(mu_);
  const auto found = queues_.find(queue);
  return found == queues_.end() ? Rates() : Of(found, std::next(found));
}

Rates RateMeter::OfAll() const {
  MutexLock lock(mu_);
  return Of(queues_.begin(), queues_.end());
}

Rates RateMeter::Of(Queues::const_iterator begin, Queues::const_iterator end) const {
  if (moments_.size() < 2) return {};
  // A queue that was deleted meanwhile takes its totals with it; one that was not there yet had counted nothing.
  const Span then = ToMicros(moments_.front().elapsed);
  const Span now = ToMicros(moments_.back().elapsed);
  Rates sum;
  for (auto queue = begin; queue != end; ++queue) {
    sum.enqueue += queue->second.enqueued.RateSince(then, now);
    sum.finish += queue->second.finished.RateSince(then, now);
  }
  return sum;
}

}  // namespace penstock::broker

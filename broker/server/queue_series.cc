#include "broker/server/queue_series.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "broker/api/stats/reserve.h"

namespace penstock::broker {
namespace {

// These begin anew with the broker's engine.
constexpr uint64_t QueueTimes::*kSinceStart[] = {
    &QueueTimes::attempts_lost, &QueueTimes::refused,      &QueueTimes::dropped,
    &QueueTimes::quarantined,   &QueueTimes::cache_hits,   &QueueTimes::cache_stale,
    &QueueTimes::cache_joined,  &QueueTimes::cache_misses, &QueueTimes::cache_invalidations};
constexpr uint64_t QueueCounters::*kSinceCreation[] = {&QueueCounters::enqueued_total, &QueueCounters::completed_total,
                                                       &QueueCounters::failed_total, &QueueCounters::cancelled_total,
                                                       &QueueCounters::dead_total};
constexpr uint64_t QueueCounters::*kNow[] = {&QueueCounters::scheduled, &QueueCounters::available,
                                             &QueueCounters::running,   &QueueCounters::retryable,
                                             &QueueCounters::blocked,   &QueueCounters::dead};

template <class Value>
Value GrownFrom(Value before, Value now) {
  return now >= before ? now - before : now;
}

void AddGrowth(const QueueView& before, const QueueView& now, QueueView* sum) {
  // A commit that was lost may have taken a little back.
  for (auto counter : kSinceCreation) {
    sum->counters.*counter += now.counters.*counter - std::min(before.counters.*counter, now.counters.*counter);
  }
  for (auto counter : kSinceStart) {
    sum->times.*counter += GrownFrom(before.times.*counter, now.times.*counter);
  }
  for (auto times : {&QueueTimes::wait, &QueueTimes::run}) {
    const TimeCounts &from = before.times.*times, &to = now.times.*times;
    TimeCounts& all = sum->times.*times;
    for (size_t i = 0; i < all.counts.size(); ++i) all.counts[i] += GrownFrom(from.counts[i], to.counts[i]);
    all.sum += GrownFrom(from.sum, to.sum);
  }
}

void AddGauges(const QueueView& queue, QueueView* sum) {
  for (auto counter : kNow) sum->counters.*counter += queue.counters.*counter;
  sum->unhandled_types.resize(sum->unhandled_types.size() + queue.unhandled_types.size());
  sum->suspects += queue.suspects;
  sum->dead_lettered += queue.dead_lettered;
  sum->stored_bytes += queue.stored_bytes;
  sum->oldest_available = std::min(sum->oldest_available, queue.oldest_available);
}

}  // namespace

std::vector<QueueView> QueueSeries::Take(std::vector<QueueView> queues, const TenantOf& tenant_of) {
  // The core did not answer in time: nothing is known, and what was known stays.
  if (queues.empty()) return {};
  // The choice is by a number that only grows, so that queues seldom change sides.
  std::sort(queues.begin(), queues.end(), [](const QueueView& a, const QueueView& b) {
    return std::pair(b.counters.enqueued_total, std::string_view(a.name)) <
           std::pair(a.counters.enqueued_total, std::string_view(b.name));
  });
  auto others = queues.begin() + static_cast<std::ptrdiff_t>(std::min(queues.size(), queues_max_));
  stats::Reserve reserve(queues_max_, tenant_of);
  const auto usage = [&](stats::Reserve::Count count) {
    for (auto queue = queues.begin(); queue != others; ++queue) count(queue->name, 1);
  };
  for (auto queue = others; queue != queues.end(); ++queue) {
    if (!reserve.Admits(queue->name, static_cast<size_t>(others - queues.begin()), usage)) continue;
    if (queue != others) std::iter_swap(queue, others);
    ++others;
  }
  // A queue of that very name must not make a second series.
  const auto same = std::find_if(queues.begin(), others, [](const QueueView& q) { return q.name == kOther; });
  if (same != others) others = std::rotate(same, same + 1, others);

  absl::flat_hash_map<QueueId, QueueView> seen;
  QueueId newest = newest_;
  for (const QueueView& queue : queues) newest = std::max(newest, queue.id);
  for (auto queue = others; queue != queues.end(); ++queue) {
    // What it had counted when its counters began to count here.
    QueueView before = *queue;  // it had series of its own until now
    if (const auto known = others_.find(queue->id); known != others_.end()) {
      before = known->second;
    } else if (!started_) {
      before.times = QueueTimes();
    } else if (queue->id > newest_) {
      before = QueueView();
    }
    AddGrowth(before, *queue, &grown_);
    seen.emplace(queue->id, *queue);
  }
  others_ = std::move(seen);
  newest_ = newest;
  started_ = true;

  QueueView other = grown_;
  for (auto queue = others; queue != queues.end(); ++queue) AddGauges(*queue, &other);
  // Once there it stays, or its counters would begin anew.
  has_others_ = has_others_ || others != queues.end();
  queues.erase(others, queues.end());
  std::sort(queues.begin(), queues.end(), [](const QueueView& a, const QueueView& b) { return a.name < b.name; });
  if (has_others_) {
    other.name = kOther;
    queues.push_back(std::move(other));
  }
  return queues;
}

}  // namespace penstock::broker

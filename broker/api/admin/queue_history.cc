#include "broker/api/admin/queue_history.h"

#include <algorithm>
#include <utility>

#include "broker/api/fields.h"

namespace penstock::broker {
namespace {

// A queue that has been idle for so many steps gives its place to a busy one.
constexpr uint64_t kIdleSteps = 60;

}  // namespace

void QueueHistory::Point::Add(const Point& other) {
  available += other.available;
  oldest_seconds = std::max(oldest_seconds, other.oldest_seconds);
  enqueue_rate += other.enqueue_rate;
  finish_rate += other.finish_rate;
  fail_rate += other.fail_rate;
}

void QueueHistory::Series::Add(const Point& point) {
  points.push_back(point);
  if (!point.idle()) last_busy = point.number;
  while (points.front().number + kSteps <= point.number) points.pop_front();
}

void QueueHistory::Apply(const QueueSample& queue) {
  if (queue.deleted) {
    latest_.erase(queue.name);
    return;
  }
  const QueueCounters& counters = queue.counters;
  Latest& latest = latest_[queue.name];
  latest.available = counters.available;
  latest.oldest_available = queue.oldest_available;
  latest.totals = {counters.enqueued_total, counters.completed_total + counters.cancelled_total + counters.dead_total,
                   counters.failed_total};
}

QueueHistory::Point QueueHistory::PointOf(const Latest& queue, Time now, double seconds) const {
  Point point;
  point.available = static_cast<float>(queue.available);
  point.oldest_seconds = static_cast<float>(static_cast<double>(now - std::min(now, queue.oldest_available)) / kSecond);
  if (all_.points.empty()) return point;
  // Totals shrink when a commit is lost.
  const auto rate = [seconds](uint64_t from, uint64_t to) {
    return static_cast<float>(static_cast<double>(to - std::min(from, to)) / seconds);
  };
  point.enqueue_rate = rate(queue.at_last_point.enqueued, queue.totals.enqueued);
  point.finish_rate = rate(queue.at_last_point.finished, queue.totals.finished);
  point.fail_rate = rate(queue.at_last_point.failed, queue.totals.failed);
  return point;
}

QueueHistory::Series* QueueHistory::BeginSeries(const std::string& queue, uint64_t number) {
  if (queues_.size() >= kQueuesMax) {
    const auto idlest = std::min_element(queues_.begin(), queues_.end(), [](const auto& a, const auto& b) {
      return a.second.last_busy < b.second.last_busy;
    });
    if (idlest->second.last_busy + kIdleSteps > number) return nullptr;
    queues_.erase(idlest);
  }
  return &queues_[queue];
}

void QueueHistory::Sample(const std::vector<QueueSample>& changes, const Now& now, Span wall_offset) {
  MutexLock lock(mu_);
  for (const QueueSample& queue : changes) Apply(queue);
  if (all_.points.empty()) {
    first_number_ = static_cast<uint64_t>(std::max<int64_t>(1, (now.wall - absl::UnixEpoch()) / kStep));
    first_elapsed_ = now.elapsed;
  }
  Point all = {.number = first_number_ + static_cast<uint64_t>((now.elapsed - first_elapsed_) / kStep)};
  if (!all_.points.empty() && all.number <= all_.points.back().number) return;
  const Time time = ToMicros(now.wall) - wall_offset;
  const double seconds = absl::ToDoubleSeconds(now.elapsed - last_elapsed_);
  bool full = false;
  for (auto& [name, queue] : latest_) {
    Point point = PointOf(queue, time, seconds);
    point.number = all.number;
    all.Add(point);
    queue.at_last_point = queue.totals;
    const auto found = queues_.find(name);
    Series* series = found == queues_.end() ? nullptr : &found->second;
    if (series == nullptr && !point.idle() && !full) {
      series = BeginSeries(name, all.number);
      full = series == nullptr;
    }
    if (series != nullptr) series->Add(point);
  }
  // These queues were deleted.
  std::erase_if(queues_, [&](const auto& entry) { return entry.second.points.back().number != all.number; });
  all_.Add(all);
  last_elapsed_ = now.elapsed;
}

void QueueHistory::ShowPoint(const Point& point, const Now& now, v1::GetQueueHistoryResponse* out) const {
  const absl::Duration elapsed = first_elapsed_ + kStep * static_cast<int64_t>(point.number - first_number_);
  v1::QueuePoint& shown = *out->add_points();
  shown.set_number(point.number);
  SetTimestamp(ToMicros(now.wall - (now.elapsed - elapsed)) / kSecond * kSecond, shown.mutable_time());
  shown.set_available(point.available);
  shown.set_oldest_seconds(point.oldest_seconds);
  shown.set_enqueue_rate(point.enqueue_rate);
  shown.set_finish_rate(point.finish_rate);
  shown.set_fail_rate(point.fail_rate);
}

void QueueHistory::ShowAll(uint64_t after, const Now& now, v1::GetQueueHistoryResponse* out) const {
  MutexLock lock(mu_);
  for (const Point& point : all_.points) {
    if (point.number > after) ShowPoint(point, now, out);
  }
}

void QueueHistory::Show(absl::FunctionRef<bool(std::string_view queue)> wanted, uint64_t after, const Now& now,
                        v1::GetQueueHistoryResponse* out) const {
  std::map<uint64_t, Point> sums;
  MutexLock lock(mu_);
  for (const auto& [name, series] : queues_) {
    if (!wanted(name)) continue;
    for (auto point = series.points.rbegin(); point != series.points.rend() && point->number > after; ++point) {
      sums.try_emplace(point->number, Point{.number = point->number}).first->second.Add(*point);
    }
  }
  for (const auto& [number, sum] : sums) ShowPoint(sum, now, out);
}

}  // namespace penstock::broker

#ifndef PENSTOCK_BROKER_API_ADMIN_QUEUE_HISTORY_H_
#define PENSTOCK_BROKER_API_ADMIN_QUEUE_HISTORY_H_

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "broker/core/effects.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {

// How queues fared in the last hours, for charts. It is in memory only, 7 MB at most. Any thread.
class QueueHistory {
 public:
  static constexpr absl::Duration kStep = absl::Seconds(10);
  static constexpr uint64_t kSteps = 1'080;
  static constexpr size_t kQueuesMax = 200;

  // Takes the changes from a QueueFeed. The first call in each step adds a point.
  void Sample(const std::vector<QueueSample>& changes, const Now& now, Span wall_offset = 0);

  void ShowAll(uint64_t after, const Now& now, v1::GetQueueHistoryResponse* out) const;
  // The sum of the queues that are `wanted`.
  void Show(absl::FunctionRef<bool(std::string_view queue)> wanted, uint64_t after, const Now& now,
            v1::GetQueueHistoryResponse* out) const;

 private:
  struct Point {
    uint64_t number = 0;
    float available = 0;
    float oldest_seconds = 0;
    float enqueue_rate = 0;
    float finish_rate = 0;
    float fail_rate = 0;

    void Add(const Point& other);
    bool idle() const { return available == 0 && enqueue_rate == 0 && finish_rate == 0 && fail_rate == 0; }
  };
  struct Series {
    std::deque<Point> points;
    uint64_t last_busy = 0;

    void Add(const Point& point);
  };
  struct Totals {
    uint64_t enqueued = 0;
    uint64_t finished = 0;
    uint64_t failed = 0;
  };
  struct Latest {
    uint64_t available = 0;
    Time oldest_available = kNever;
    Totals totals;
    Totals at_last_point;
  };

  void Apply(const QueueSample& queue) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // `now` is partition time, and `seconds` have passed since the last point.
  Point PointOf(const Latest& queue, Time now, double seconds) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Null: as many as may be kept were busy lately.
  Series* BeginSeries(const std::string& queue, uint64_t number) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void ShowPoint(const Point& point, const Now& now, v1::GetQueueHistoryResponse* out) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  mutable Mutex mu_;
  // Of the first sample: numbers begin where the wall clock stood, and go on by elapsed time.
  uint64_t first_number_ ABSL_GUARDED_BY(mu_) = 0;
  absl::Duration first_elapsed_ ABSL_GUARDED_BY(mu_);
  // Of the last one.
  absl::Duration last_elapsed_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, Latest> latest_ ABSL_GUARDED_BY(mu_);
  Series all_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, Series> queues_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_QUEUE_HISTORY_H_

#ifndef PENSTOCK_BROKER_API_ADMIN_RATE_METER_H_
#define PENSTOCK_BROKER_API_ADMIN_RATE_METER_H_

#include <cstdint>
#include <deque>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "broker/core/effects.h"
#include "common/clock.h"
#include "common/mutex.h"

namespace penstock::broker {

// Tasks a second.
struct Rates {
  double enqueue = 0;
  double finish = 0;  // completed, cancelled or dead
};

// How fast tasks come and go, from the totals that it was shown during about the last 10 s. The server shows it the
// changes once a second. If tasks are further apart than that, the rate comes from the gap between them. Any thread.
class RateMeter {
 public:
  // Takes the changes from a QueueFeed. Those that come within half a second of the last sample count with the next.
  void Sample(const std::vector<QueueSample>& changes, const Now& now);

  // 0 as long as there are no two samples.
  Rates OfQueue(QueueId queue) const;
  Rates OfAll() const;

 private:
  // A counter, and its latest increase.
  struct Total {
    uint64_t value = 0;
    uint64_t base = 0;  // the value at the oldest moment
    uint64_t increase = 0;
    Span increased_at = 0;  // elapsed time
    Span gap = 0;           // since the increase before; 0: unknown

    void Update(uint64_t total, Span now);
    double RateSince(Span then, Span now) const;
  };
  struct Totals {
    Total enqueued;
    Total finished;
  };
  using Queues = absl::flat_hash_map<QueueId, Totals>;
  struct Values {
    uint64_t enqueued = 0;
    uint64_t finished = 0;
  };
  using Changes = absl::flat_hash_map<QueueId, Values>;
  struct Moment {
    absl::Duration elapsed;
    Changes changes;
  };

  // Call it whenever another moment has become the oldest.
  void UpdateBases() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  Rates Of(Queues::const_iterator begin, Queues::const_iterator end) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  mutable Mutex mu_;
  Queues queues_ ABSL_GUARDED_BY(mu_);
  Changes pending_ ABSL_GUARDED_BY(mu_);
  std::deque<Moment> moments_ ABSL_GUARDED_BY(mu_);  // oldest first
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_RATE_METER_H_

#ifndef PENSTOCK_BROKER_API_STATS_TYPE_TOTALS_H_
#define PENSTOCK_BROKER_API_STATS_TYPE_TOTALS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "broker/api/stats/reserve.h"
#include "broker/model/task_stats.h"

namespace penstock::broker::stats {

// Sums up samples by queue and task type for the Prometheus metrics. Pairs get entries in order of arrival. Beyond a
// queue's limit they count under (queue, kOverflow), and beyond the overall limit under (kOverflow, kOverflow). Counts
// never move between entries, so none of them decreases. Not thread-safe.
class TypeTotals {
 public:
  static constexpr char kOverflow[] = "_other";
  static constexpr size_t kPairsMax = 200;
  static constexpr size_t kTypesPerQueueMax = 50;
  // At a limit, an entry that has been idle for this long is replaced.
  static constexpr Span kIdle = kHour;

  struct Histogram {
    TimeBuckets buckets = {};
    double sum = 0;  // microseconds
  };
  struct Totals {
    uint64_t completed = 0;
    uint64_t failed = 0;
    uint64_t dead = 0;
    uint64_t cancelled = 0;
    Histogram wait;
    Histogram run;
    Time last_active = 0;
  };
  using Key = std::pair<std::string, std::string>;  // queue and type
  using Entries = std::map<Key, Totals>;

  void Add(const Sample& sample, const TenantOf& tenant_of = nullptr);
  const Entries& entries() const { return entries_; }

 private:
  Totals& EntryFor(Key key, Time now, Reserve* reserve);
  // Returns whether the range has fewer than `limit` entries, after evicting an idle one if necessary.
  bool MakeRoom(Entries::iterator begin, Entries::iterator end, size_t limit, Time now);

  Entries entries_;
  Time full_at_ = kNever;  // the time of the last sample that found no room; saves searching again
};

}  // namespace penstock::broker::stats

#endif  // PENSTOCK_BROKER_API_STATS_TYPE_TOTALS_H_

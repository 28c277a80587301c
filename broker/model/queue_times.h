#ifndef PENSTOCK_BROKER_MODEL_QUEUE_TIMES_H_
#define PENSTOCK_BROKER_MODEL_QUEUE_TIMES_H_

#include <algorithm>
#include <array>
#include <cstdint>

#include "broker/model/types.h"

namespace penstock::broker {

// Upper bounds of the histograms of times; the last bucket has none. From the fastest handler to the longest usual job.
inline constexpr std::array<Span, 20> kTimeBounds = {
    kMilli,       2 * kMilli,   5 * kMilli,  10 * kMilli,    25 * kMilli,  50 * kMilli,  100 * kMilli,
    250 * kMilli, 500 * kMilli, kSecond,     2'500 * kMilli, 5 * kSecond,  10 * kSecond, 30 * kSecond,
    kMinute,      2 * kMinute,  5 * kMinute, 10 * kMinute,   30 * kMinute, kHour};

using TimeBuckets = std::array<uint64_t, kTimeBounds.size() + 1>;  // not cumulative

struct TimeCounts {
  TimeBuckets counts{};
  Span sum = 0;
  size_t last = 0;

  // Returns the index of the bucket.
  size_t Add(Span time) {
    time = std::max<Span>(time, 0);
    // Consecutive tasks mostly fall into the same bucket, so the search starts at the last one.
    while (last < kTimeBounds.size() && time > kTimeBounds[last]) ++last;
    while (last > 0 && time <= kTimeBounds[last - 1]) --last;
    ++counts[last];
    sum += time;
    return last;
  }
};

// What metrics tell of a queue beside its counters. Since the broker started: never stored, and decides nothing.
struct QueueTimes {
  TimeCounts wait;             // from available to started
  TimeCounts run;              // of attempts, as the worker measured them
  uint64_t attempts_lost = 0;  // with their worker
  uint64_t refused = 0;        // tasks, because the queue was full
  uint64_t dropped = 0;        // tasks that were given up for others, because it was full
  uint64_t quarantined = 0;
  // As in penstock.v1.CacheStats.
  uint64_t cache_hits = 0;
  uint64_t cache_stale = 0;
  uint64_t cache_joined = 0;
  uint64_t cache_misses = 0;
  uint64_t cache_invalidations = 0;

  bool uses_cache() const { return cache_hits + cache_stale + cache_joined + cache_misses + cache_invalidations > 0; }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_QUEUE_TIMES_H_

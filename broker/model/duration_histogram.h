#ifndef PENSTOCK_BROKER_MODEL_DURATION_HISTOGRAM_H_
#define PENSTOCK_BROKER_MODEL_DURATION_HISTOGRAM_H_

#include <algorithm>
#include <bit>
#include <cstdint>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker {

// A log-linear histogram of microseconds: each power of two is split into 8 equal buckets, so a quantile is off by at
// most 12.5%. Memory covers only the range of buckets in use. Bucket numbers are part of the storage format.
class DurationHistogram {
 public:
  // About 9 years. Longer durations count as this one, and negative ones as 0.
  static constexpr Span kLongest = (Span{1} << 48) - 1;

  // REQUIRES: 0 <= duration <= kLongest.
  static uint32_t BucketFor(Span duration) {
    const auto value = static_cast<uint64_t>(duration);
    const auto shift = static_cast<uint32_t>(63 - std::countl_zero(value >> kSubBucketBits | 1));
    return (shift << kSubBucketBits) + static_cast<uint32_t>(value >> shift);
  }
  static Span LowerBound(uint32_t bucket);
  static bool IsRange(Span min, Span max) { return 0 <= min && min <= max && max <= kLongest; }

  // Runs twice per task, so a duration within the known range skips all other checks.
  void Add(Span duration) {
    if (duration < min_ || duration > max_) duration = Extend(duration);
    ++counts_[BucketFor(duration) - first_];
    sum_ += static_cast<double>(duration);
  }
  void Merge(const DurationHistogram& other);

  // Adds a serialized histogram: first its summary, then each bucket.
  // REQUIRES: IsRange(min, max), and BucketFor(min) <= bucket <= BucketFor(max).
  void AddSummary(Span min, Span max, double sum);
  void AddToBucket(uint32_t bucket, uint64_t count) { counts_[bucket - first_] += count; }

  // Calls visit(bucket, count) for the non-empty buckets, in ascending order.
  template <class Visit>
  void ForEachBucket(Visit visit) const {
    for (uint32_t i = 0; i < counts_.size(); ++i) {
      if (counts_[i] != 0) visit(first_ + i, counts_[i]);
    }
  }

  bool empty() const { return counts_.empty(); }
  uint64_t count() const;
  double sum() const { return sum_; }
  // These three require !empty().
  Span min() const { return min_; }
  Span max() const { return max_; }
  Span Quantile(double fraction) const;

 private:
  static constexpr uint32_t kSubBucketBits = 3;

  // Includes `duration` in the known range, and returns it clamped.
  Span Extend(Span duration);
  void Cover(uint32_t first, uint32_t last);

  std::vector<uint64_t> counts_;  // starts at bucket first_
  uint32_t first_ = 0;
  Span min_ = kLongest;
  Span max_ = 0;
  double sum_ = 0;  // the waits of a large backlog would overflow an integer
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_DURATION_HISTOGRAM_H_

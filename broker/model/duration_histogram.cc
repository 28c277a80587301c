#include "broker/model/duration_histogram.h"

#include <cmath>
#include <numeric>

namespace penstock::broker {

Span DurationHistogram::LowerBound(uint32_t bucket) {
  const uint32_t shift = std::max(bucket >> kSubBucketBits, 1u) - 1;
  return static_cast<Span>(bucket - (shift << kSubBucketBits)) << shift;
}

void DurationHistogram::AddSummary(Span min, Span max, double sum) {
  min_ = std::min(min_, min);
  max_ = std::max(max_, max);
  sum_ += sum;
  Cover(BucketFor(min), BucketFor(max));
}

Span DurationHistogram::Extend(Span duration) {
  // Keeps the rising waits of a backlog from reallocating often.
  constexpr uint32_t kMargin = 16;
  duration = std::clamp<Span>(duration, 0, kLongest);
  min_ = std::min(min_, duration);
  max_ = std::max(max_, duration);
  const uint32_t bucket = BucketFor(duration);
  if (bucket - first_ >= counts_.size()) Cover(bucket - std::min(bucket, kMargin), bucket + kMargin);
  return duration;
}

void DurationHistogram::Cover(uint32_t first, uint32_t last) {
  if (empty()) first_ = first;
  if (first < first_) {
    counts_.insert(counts_.begin(), first_ - first, 0);
    first_ = first;
  }
  if (last - first_ >= counts_.size()) counts_.resize(last - first_ + 1);
}

void DurationHistogram::Merge(const DurationHistogram& other) {
  if (other.empty()) return;
  AddSummary(other.min_, other.max_, other.sum_);
  other.ForEachBucket([this](uint32_t bucket, uint64_t count) { AddToBucket(bucket, count); });
}

uint64_t DurationHistogram::count() const { return std::accumulate(counts_.begin(), counts_.end(), uint64_t{0}); }

Span DurationHistogram::Quantile(double fraction) const {
  const auto total = static_cast<double>(count());
  double rank = std::ceil(fraction * total);
  if (rank >= total) return max_;
  if (rank <= 1) return min_;
  for (uint32_t i = 0; i < counts_.size(); ++i) {
    const auto in_bucket = static_cast<double>(counts_[i]);
    if (rank <= in_bucket) {
      const Span low = std::max(LowerBound(first_ + i), min_);
      const Span high = std::min(LowerBound(first_ + i + 1) - 1, max_);
      return low + std::llround(static_cast<double>(high - low) * (rank - 0.5) / in_bucket);
    }
    rank -= in_bucket;
  }
  return max_;
}

}  // namespace penstock::broker

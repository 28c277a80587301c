#include "broker/api/stats/report.h"

#include <algorithm>
#include <vector>

#include "broker/api/fields.h"

namespace penstock::broker::stats {
namespace {

// Of a Timestamp or a Duration.
int64_t MicrosOf(const auto& value) { return value.seconds() * kSecond + value.nanos() / 1'000; }

void WriteDurations(const DurationHistogram& histogram, bool with_buckets, v1::DurationStats* out) {
  out->set_count(histogram.count());
  SetDuration(histogram.Quantile(0.5), out->mutable_p50());
  SetDuration(histogram.Quantile(0.95), out->mutable_p95());
  SetDuration(histogram.min(), out->mutable_min());
  SetDuration(histogram.max(), out->mutable_max());
  out->set_sum_seconds(histogram.sum() / kSecond);
  if (!with_buckets) return;
  histogram.ForEachBucket([out](uint32_t bucket, uint64_t count) {
    (*out->mutable_buckets())[DurationHistogram::LowerBound(bucket)] = count;
  });
}

DurationHistogram ReadDurations(const v1::DurationStats& durations) {
  DurationHistogram histogram;
  const Span min = MicrosOf(durations.min());
  const Span max = MicrosOf(durations.max());
  if (durations.buckets().empty() || !DurationHistogram::IsRange(min, max)) return histogram;
  histogram.AddSummary(min, max, durations.sum_seconds() * kSecond);
  for (const auto& [bound, count] : durations.buckets()) {
    histogram.AddToBucket(DurationHistogram::BucketFor(std::clamp<Span>(bound, min, max)), count);
  }
  return histogram;
}

void WriteTally(const Tally& tally, Span period, bool with_buckets, v1::TaskStats* out) {
  out->set_completed(tally.completed);
  out->set_failed(tally.failed);
  out->set_dead(tally.dead);
  out->set_cancelled(tally.cancelled);
  const auto completed = static_cast<double>(tally.completed);
  const auto failed = static_cast<double>(tally.failed);
  // A sample covers up to a second, even in an interval that has just begun.
  out->set_throughput(completed * kSecond / static_cast<double>(std::max(period, kSecond)));
  if (tally.failed > 0) out->set_failure_rate(failed / (failed + completed));
  if (!tally.wait.empty()) WriteDurations(tally.wait, with_buckets, out->mutable_wait_time());
  if (!tally.run.empty()) WriteDurations(tally.run, with_buckets, out->mutable_run_time());
}

Tally ReadTally(const v1::TaskStats& from) {
  return {from.completed(),
          from.failed(),
          from.dead(),
          from.cancelled(),
          ReadDurations(from.wait_time()),
          ReadDurations(from.run_time())};
}

// False only if no name matches both patterns.
bool MayOverlap(std::string_view a, std::string_view b) {
  const size_t prefix = std::min(a.find('*'), b.find('*'));
  return a.substr(0, prefix) == b.substr(0, prefix);
}

}  // namespace

void Report::AddHistory(const History::Excerpt& excerpt, Span wall_offset, QueueFilter may_read) {
  start_ = excerpt.start + wall_offset;
  end_ = excerpt.end + wall_offset;
  step_ = excerpt.step;
  incomplete_ = excerpt.incomplete;
  for (const History::Slot& slot : excerpt.slots) {
    if (const std::optional<Interval> interval = Interval::Decode(*slot.interval)) {
      AddInterval(*interval, may_read, &points_[slot.time + wall_offset]);
    } else {
      incomplete_ = true;
    }
  }
}

void Report::AddInterval(const Interval& interval, QueueFilter may_read, Point* point) {
  for (const auto& [name, queue] : interval.queues()) {
    if (request_.queue().empty() ? may_read(name) : name == request_.queue()) {
      AddQueue(name, queue, point);
    } else if (name.empty() && (request_.queue().empty() || !interval.queues().contains(request_.queue()))) {
      for (const std::string& tenant : interval.overflowed()) {
        for (const std::string& pattern : readable_) incomplete_ |= MayOverlap(tenant, pattern);
      }
    }
  }
}

void Report::AddQueue(const std::string& name, const Interval::Queue& queue, Point* point) {
  const std::string& wanted = request_.type();
  if (wanted.empty()) point->load.Add(queue.load);
  incomplete_ |= !wanted.empty() && queue.types.contains(kOther) && !queue.types.contains(wanted);
  const bool by_queue = request_.group_by() != v1::STATS_GROUPING_TYPE;
  const bool by_type = request_.group_by() != v1::STATS_GROUPING_QUEUE;
  for (const auto& [type, tally] : queue.types) {
    if (tally.empty() || (!wanted.empty() && type != wanted)) continue;
    const bool is_other = name.empty() || (by_type && type.empty());
    (is_other ? other_ : rows_[{by_queue ? name : "", by_type ? type : ""}]).Merge(tally);
    if (request_.include_points()) point->tally.Merge(tally);
  }
}

void Report::AddPartitions(std::vector<const v1::GetStatsResponse*> parts) {
  // Each partition aligns its steps to its own clock, so points move to the nearest step of the coarsest series.
  std::stable_sort(parts.begin(), parts.end(),
                   [](const auto* a, const auto* b) { return a->step().seconds() > b->step().seconds(); });
  step_ = std::max(MicrosOf(parts.front()->step()), kSecond);
  for (const v1::GetStatsResponse* part : parts) {
    start_ = std::min(start_, MicrosOf(part->start_time()));
    end_ = std::max(end_, MicrosOf(part->end_time()));
    incomplete_ |= part->incomplete();
    other_.Merge(ReadTally(part->other()));
    for (const v1::StatsRow& row : part->rows()) rows_[{row.queue(), row.type()}].Merge(ReadTally(row.stats()));
    for (const v1::StatsPoint& from : part->points()) {
      const Span phase = (points_.empty() ? MicrosOf(from.time()) : points_.begin()->first) % step_;
      const Time middle = std::min(MicrosOf(from.time()) + MicrosOf(part->step()) / 2, end_);
      Point& point = points_[(middle - phase) / step_ * step_ + phase];
      point.tally.Merge(ReadTally(from.stats()));
      point.load.Add({from.enqueued(), from.available(), MicrosOf(from.oldest_age())});
    }
  }
}

void Report::Write(size_t rows_max, bool with_buckets, v1::GetStatsResponse* out) const {
  SetTimestamp(start_, out->mutable_start_time());
  SetTimestamp(end_, out->mutable_end_time());
  SetDuration(step_, out->mutable_step());
  out->set_incomplete(incomplete_);

  std::vector<const decltype(rows_)::value_type*> busiest;
  for (const auto& row : rows_) busiest.push_back(&row);
  std::stable_sort(busiest.begin(), busiest.end(),
                   [](const auto* a, const auto* b) { return a->second.outcomes() > b->second.outcomes(); });
  Tally total = other_;
  Tally other = other_;
  for (size_t i = 0; i < busiest.size(); ++i) {
    const auto& [key, tally] = *busiest[i];
    total.Merge(tally);
    if (i >= rows_max) {
      other.Merge(tally);
      continue;
    }
    v1::StatsRow& row = *out->add_rows();
    row.set_queue(key.first);
    row.set_type(key.second);
    WriteTally(tally, end_ - start_, with_buckets, row.mutable_stats());
  }
  WriteTally(total, end_ - start_, with_buckets, out->mutable_total());
  if (!other.empty()) WriteTally(other, end_ - start_, with_buckets, out->mutable_other());

  if (!request_.include_points()) return;
  for (const auto& [time, point] : points_) {
    v1::StatsPoint& shown = *out->add_points();
    SetTimestamp(time, shown.mutable_time());
    WriteTally(point.tally, std::min(time + step_, end_) - std::max(time, start_), with_buckets, shown.mutable_stats());
    shown.set_enqueued(point.load.enqueued);
    shown.set_available(point.load.available);
    if (point.load.oldest_age > 0) SetDuration(point.load.oldest_age, shown.mutable_oldest_age());
  }
}

}  // namespace penstock::broker::stats

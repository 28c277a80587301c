#include "broker/api/stats/type_totals.h"

#include <algorithm>
#include <iterator>

namespace penstock::broker::stats {

void TypeTotals::Add(const Sample& sample, const TenantOf& tenant_of) {
  Reserve reserve(kPairsMax, tenant_of);
  const auto add = [](const TimeBuckets& buckets, double sum, Histogram* to) {
    for (size_t i = 0; i < buckets.size(); ++i) to->buckets[i] += buckets[i];
    to->sum += sum;
  };
  for (const auto& [queue, type, tally] : sample.types) {
    Totals& totals = EntryFor({queue, type.empty() ? kOverflow : type}, sample.time, &reserve);
    totals.completed += tally.completed;
    totals.failed += tally.failed;
    totals.dead += tally.dead;
    totals.cancelled += tally.cancelled;
    add(tally.wait_buckets, tally.wait.sum(), &totals.wait);
    add(tally.run_buckets, tally.run.sum(), &totals.run);
    totals.last_active = sample.time;
  }
}

TypeTotals::Totals& TypeTotals::EntryFor(Key key, Time now, Reserve* reserve) {
  if (const auto found = entries_.find(key); found != entries_.end()) return found->second;
  const auto queue_begin = entries_.lower_bound({key.first, ""});
  const auto queue_end = entries_.lower_bound({key.first + '\0', ""});
  if (!MakeRoom(queue_begin, queue_end, kTypesPerQueueMax, now)) key.second = kOverflow;
  const Key overflow = {kOverflow, kOverflow};
  const size_t limit = kPairsMax + entries_.count(overflow);
  if (entries_.contains(key) || (now != full_at_ && MakeRoom(entries_.begin(), entries_.end(), limit, now))) {
    return entries_[key];
  }
  full_at_ = now;
  const auto usage = [&](Reserve::Count count) {
    for (const auto& [other, totals] : entries_) count(other.first, other == overflow ? 0 : 1);
  };
  return entries_[reserve->Admits(key.first, entries_.size() - entries_.count(overflow), usage) ? key : overflow];
}

bool TypeTotals::MakeRoom(Entries::iterator begin, Entries::iterator end, size_t limit, Time now) {
  if (static_cast<size_t>(std::distance(begin, end)) < limit) return true;
  // Overflow entries stay: they would come back at once, on top of the limit.
  const auto idle = std::find_if(begin, end, [now](const auto& entry) {
    return now - entry.second.last_active >= kIdle && entry.first.second != kOverflow;
  });
  if (idle == end) return false;
  entries_.erase(idle);
  return true;
}

}  // namespace penstock::broker::stats

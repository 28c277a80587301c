#include "broker/api/stats/interval.h"

#include "broker/storage/records.h"
#include "common/protobuf_compat.h"

namespace penstock::broker::stats {
namespace {

using Record = records::StatsIntervalRecord;

void EncodeHistogram(const DurationHistogram& histogram, Record::Histogram* out) {
  out->set_min(histogram.min());
  out->set_max(histogram.max());
  out->set_sum(histogram.sum());
  uint32_t previous = DurationHistogram::BucketFor(histogram.min());
  histogram.ForEachBucket([&](uint32_t bucket, uint64_t count) {
    out->add_buckets(bucket - previous);
    out->add_buckets(count);
    previous = bucket;
  });
}

bool DecodeHistogram(const Record::Histogram& record, DurationHistogram* out) {
  if (record.buckets().empty()) return true;
  if (!DurationHistogram::IsRange(record.min(), record.max()) || record.buckets_size() % 2 != 0) return false;
  out->AddSummary(record.min(), record.max(), record.sum());
  uint32_t bucket = DurationHistogram::BucketFor(record.min());
  const uint32_t last = DurationHistogram::BucketFor(record.max());
  for (int i = 0; i < record.buckets_size(); i += 2) {
    if (record.buckets(i) > last - bucket) return false;
    bucket += static_cast<uint32_t>(record.buckets(i));
    out->AddToBucket(bucket, record.buckets(i + 1));
  }
  return true;
}

}  // namespace

std::pair<const std::string, Interval::Queue>& Interval::Admit(const std::string& queue, Reserve* reserve) {
  const auto usage = [this](Reserve::Count count) {
    for (const auto& [name, entry] : queues_) count(name, name.empty() ? 0 : 1);
  };
  const bool named = queues_.contains(queue) || reserve->Admits(queue, queues_.size() - queues_.count(kOther), usage);
  if (!named) overflowed_.insert(reserve->Tenant(queue));
  return *(named ? queues_.try_emplace(queue) : queues_.try_emplace(kOther)).first;
}

void Interval::Add(const Sample& sample, const Backlogs* backlogs, const TenantOf& tenant_of) {
  Reserve queue_reserve(kQueuesMax, tenant_of);
  Reserve type_reserve(kTypesMax, tenant_of);
  const auto type_usage = [this](Reserve::Count count) {
    for (const auto& [name, queue] : queues_) count(name, queue.types.size() - queue.types.count(kOther));
  };
  for (const Sample::Type& type : sample.types) {
    auto& [name, queue] = Admit(type.queue, &queue_reserve);
    auto found = queue.types.find(type.name);
    if (found == queue.types.end()) {
      // A queue's first type is always named, however many types the other queues have.
      const bool named = !name.empty() && !type.name.empty() && queue.types.size() < kTypesPerQueueMax &&
                         (type_reserve.Admits(name, types_, type_usage) || queue.types.empty());
      found = queue.types.try_emplace(named ? type.name : kOther).first;
      if (named) ++types_;
    }
    found->second.Merge(type.tally);
  }
  for (const auto& [queue, count] : sample.enqueued) Admit(queue, &queue_reserve).second.load.enqueued += count;
  if (backlogs != nullptr) AddBacklogs(*backlogs, &queue_reserve);
}

void Interval::AddBacklogs(const Backlogs& backlogs, Reserve* reserve) {
  if (std::exchange(backlogs_admitted_, true)) {
    for (const std::string& name : backlogs.added()) Admit(name, reserve);
  } else {
    for (const auto& [name, backlog] : backlogs.by_queue()) {
      if (Admit(name, reserve).first.empty() && !reserve->has_teams()) break;
    }
  }
  const auto record = [&](uint64_t available, Time since, QueueLoad* load) {
    load->available = std::max(load->available, available);
    load->oldest_age = std::max(load->oldest_age, backlogs.AgeOf(since));
  };
  uint64_t other_available = backlogs.available();
  for (auto& [name, queue] : queues_) {
    const auto found = backlogs.by_queue().find(name);
    if (found == backlogs.by_queue().end()) continue;
    record(found->second.available, found->second.since, &queue.load);
    other_available -= found->second.available;
  }
  if (other_available == 0) return;
  for (const auto& [since, name] : backlogs.oldest_first()) {
    if (!queues_.contains(name)) return record(other_available, since, &queues_[kOther].load);
  }
}

std::string Interval::Encode() const {
  Record record;
  for (const auto& [queue_name, queue] : queues_) {
    Record::Queue& stored = *record.add_queues();
    stored.set_name(queue_name);
    stored.set_enqueued(queue.load.enqueued);
    stored.set_available(queue.load.available);
    stored.set_oldest_age(queue.load.oldest_age);
    for (const auto& [type_name, tally] : queue.types) {
      Record::Type& type = *stored.add_types();
      type.set_name(type_name);
      type.set_completed(tally.completed);
      type.set_failed(tally.failed);
      type.set_dead(tally.dead);
      type.set_cancelled(tally.cancelled);
      if (!tally.wait.empty()) EncodeHistogram(tally.wait, type.mutable_wait());
      if (!tally.run.empty()) EncodeHistogram(tally.run, type.mutable_run());
    }
  }
  for (const std::string& tenant : overflowed_) record.add_overflowed_tenants(tenant);
  return record.SerializeAsString();
}

std::optional<Interval> Interval::Decode(const std::string& encoded) {
  google::protobuf::Arena arena;
  Record& record = *NewOnArena<Record>(&arena);
  if (!record.ParseFromString(encoded)) return std::nullopt;
  Interval interval;
  for (const Record::Queue& stored : record.queues()) {
    Queue& queue = interval.queues_[stored.name()];
    queue.load = {stored.enqueued(), stored.available(), stored.oldest_age()};
    for (const Record::Type& type : stored.types()) {
      Tally& tally = queue.types[type.name()];
      tally = {type.completed(), type.failed(), type.dead(), type.cancelled(), {}, {}};
      if (!DecodeHistogram(type.wait(), &tally.wait) || !DecodeHistogram(type.run(), &tally.run)) return std::nullopt;
      if (!type.name().empty()) ++interval.types_;
    }
  }
  interval.overflowed_.insert(record.overflowed_tenants().begin(), record.overflowed_tenants().end());
  if (interval.overflowed_.empty() && interval.queues_.contains(kOther)) interval.overflowed_.insert("*");
  return interval;
}

}  // namespace penstock::broker::stats

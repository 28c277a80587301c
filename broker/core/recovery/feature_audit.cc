#include "broker/core/recovery/feature_audit.h"

#include <set>
#include <string>
#include <string_view>

#include "absl/container/flat_hash_set.h"
#include "broker/core/erasure/relations.h"
#include "common/coding.h"
#include "penstock/internal/v1/bindings.pb.h"
#include "penstock/internal/v1/uids.pb.h"

namespace penstock::broker {
namespace {

void AuditExpiryLists(AuditReader& reader) {
  absl::flat_hash_set<std::string> unlisted_cache_keys;
  reader.Each(Family::kIndex, 'C', [&](std::string_view key, std::string_view value) {
    reader.Read<records::CacheRecord>(key, value, "a cache entry");
    unlisted_cache_keys.insert(std::string(key));
  });
  std::set<std::string> unlisted_relations;
  reader.Each(Family::kIndex, 'L', [&](std::string_view key, std::string_view value) {
    reader.Read<records::RelationRecord>(key, value, "a task's relations");
    unlisted_relations.emplace(key);
  });
  reader.Each(Family::kIndex, 'X', [&](std::string_view key, std::string_view value) {
    Decoder decoder(OpenValue(key, value).value_or(""));  // the next scan reports corruption
    while (decoder.ok() && !decoder.done()) unlisted_relations.erase(std::string(decoder.Bytes()));
  });
  if (!unlisted_relations.empty()) reader.Problem("{} relations are on no expiry list", unlisted_relations.size());
  reader.Each(Family::kIndex, 'X', [&](std::string_view key, std::string_view value) {
    Decoder decoder(reader.Open(key, value, "expiry list"));
    while (decoder.ok() && !decoder.done()) unlisted_cache_keys.erase(std::string(decoder.Bytes()));
    if (!decoder.ok()) reader.Problem("an expiry list is corrupt");
  });
  if (!unlisted_cache_keys.empty())
    reader.Problem("{} cache entries are on no expiry list", unlisted_cache_keys.size());
}

void AuditUids(AuditReader& reader) {
  absl::flat_hash_set<std::string> unlisted;
  reader.Each(Family::kIndex, 'N', [&](std::string_view key, std::string_view value) {
    reader.Read<records::UidRecord>(key, value, "the record of a uid");
    unlisted.emplace(key);
  });
  if (unlisted.empty()) return;
  reader.Each(Family::kIndex, 'X', [&](std::string_view key, std::string_view value) {
    Decoder decoder(OpenValue(key, value).value_or(""));  // AuditExpiryLists reports corruption
    while (decoder.ok() && !decoder.done()) unlisted.erase(std::string(decoder.Bytes()));
  });
  if (!unlisted.empty()) reader.Problem("{} uids are on no expiry list", unlisted.size());
}

void AuditSchedules(AuditReader& reader) {
  const auto has = [&](const std::string& key) { return reader.context().commit.Get(Family::kMeta, key).ok(); };
  reader.Each(Family::kMeta, 'd', [&](std::string_view key, std::string_view value) {
    const std::string name(key.substr(2));
    ++reader.report().schedules;
    reader.Read<records::ScheduleRecord>(key, value, "schedule " + name);
    if (!has(reader.context().keys.ScheduleProgress(name))) {
      reader.Problem("the progress record of schedule {} is missing", name);
    }
  });
  reader.Each(Family::kMeta, 'n', [&](std::string_view key, std::string_view value) {
    const std::string name(key.substr(2));
    reader.Read<records::ScheduleProgressRecord>(key, value, "progress of schedule " + name);
    if (!has(reader.context().keys.Schedule(name))) {
      reader.Problem("found a progress record for schedule {}, which does not exist", name);
    }
  });
}

void AuditThrottles(AuditReader& reader) {
  std::set<uint64_t> breakers;
  reader.Each(Family::kMeta, 'l', [&](std::string_view key, std::string_view value) {
    const std::string name(key.substr(2));
    const auto record = reader.Read<records::ThrottleRecord>(key, value, "throttle " + name);
    if (record && record->id() < kThrottleIdsBegin) {
      reader.Problem("throttle {} has the invalid number {}", name, record->id());
    }
    if (record && record->has_breaker()) breakers.insert(record->id());
  });
  reader.Each(Family::kMeta, 'i', [&](std::string_view key, std::string_view value) {
    reader.Read<records::CircuitRecord>(key, value, "a circuit");
    const uint64_t throttle = Decoder(key.substr(2)).Big64();
    if (!breakers.contains(throttle)) {
      reader.Problem("found a circuit of throttle number {}, which has no circuit breaker", throttle);
    }
  });
}

// These only have to be readable.
void AuditIndependentRecords(AuditReader& reader) {
  reader.Each(Family::kIndex, 'Q', [&](std::string_view key, std::string_view value) {
    ++reader.report().request_ids;
    reader.Read<records::RequestRecord>(key, value, "request id");
  });
  reader.Each(Family::kIndex, 'P', [&](std::string_view key, std::string_view value) {
    reader.Read<records::ProducersRecord>(key, value, "the producers of a block");
  });
  reader.Each(Family::kIndex, 'H', [&](std::string_view key, std::string_view value) {
    reader.Read<records::SourceRecord>(key, value, "source " + std::string(key.substr(2)));
  });
  reader.Each(Family::kIndex, 'K', [&](std::string_view key, std::string_view value) {
    reader.Read<records::CursorRecord>(key, value, "source cursor " + std::string(key.substr(2)));
  });
  reader.Each(Family::kIndex, 'Z', [&](std::string_view key, std::string_view value) {
    reader.Read<records::ErasureRecord>(key, value, "an unfinished deletion");
  });
  reader.Each(Family::kMeta, 'e', [&](std::string_view key, std::string_view value) {
    reader.Read<records::SweepRecord>(key, value, "the record of deleted queues");
  });
  reader.Each(Family::kMeta, 'b', [&](std::string_view key, std::string_view value) {
    reader.Read<records::BulkJobRecord>(key, value, "bulk job " + std::string(key.substr(2)));
  });
  reader.Each(Family::kMeta, 'u', [&](std::string_view key, std::string_view value) {
    reader.Read<records::AuditRecord>(key, value, "an audit log entry");
  });
  reader.Each(Family::kMeta, 'h', [&](std::string_view key, std::string_view value) {
    reader.Read<records::StatsRecord>(key, value, "a statistics record");
  });
  reader.Each(Family::kMeta, 'r', [&](std::string_view key, std::string_view value) {
    reader.Read<records::AccessRecord>(key, value, "the audited permissions");
  });
  reader.Each(Family::kMeta, 'o', [&](std::string_view key, std::string_view value) {
    reader.Read<records::SignOutRecord>(key, value, "a sign-out");
  });
  reader.Each(Family::kMeta, 'm', [&](std::string_view key, std::string_view value) {
    reader.Read<records::BindingRecord>(key, value, "a binding");
  });
  reader.Each(Family::kMeta, 'z', [&](std::string_view key, std::string_view value) {
    reader.Read<records::IdSaltRecord>(key, value, "an ID salt");
  });
  reader.Each(Family::kMeta, 'v', [&](std::string_view key, std::string_view value) {
    reader.Read<records::CompactionRecord>(key, value, "the compaction request");
  });
  reader.Each(Family::kMeta, 'g', [&](std::string_view key, std::string_view value) {
    reader.Read<records::SigningKeyRecord>(key, value, "the signing key");
  });
}

}  // namespace

void AuditFeatureRecords(AuditReader& reader) {
  AuditExpiryLists(reader);
  AuditUids(reader);
  AuditSchedules(reader);
  AuditThrottles(reader);
  AuditIndependentRecords(reader);
}

}  // namespace penstock::broker

#include "broker/cluster/wire.h"

#include <memory>
#include <utility>

#include "broker/storage/applied.h"
#include "broker/storage/commit_batch.h"
#include "common/crc32c.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

void IdToWire(const CommitId& id, wire::CommitId* out) {
  out->set_sequence(id.sequence);
  out->set_epoch(id.epoch);
  out->set_hash(id.hash);
}

CommitId IdFromWire(const wire::CommitId& id) { return {id.sequence(), id.epoch(), id.hash()}; }

struct LastOperation {
  CommitBatch::Operation operation = {};
  size_t begin = 0;  // the chain of hashes covers the bytes before it
};

std::optional<LastOperation> FindLast(std::string_view operations) {
  LastOperation last;
  size_t end = 0;
  const bool whole = CommitBatch::ForEachIn(operations, [&](const CommitBatch::Operation& operation) {
    last = {operation, end};
    const std::string_view tail = CommitBatch::HasValue(operation.kind) ? operation.value : operation.key;
    end = static_cast<size_t>(tail.data() + tail.size() - operations.data());
  });
  return whole && end > 0 ? std::optional(last) : std::nullopt;
}

}  // namespace

std::string EncodeRecord(const ClusterRecord& record) {
  wire::ClusterRecord out;
  out.set_epoch(record.epoch);
  out.set_leader(record.leader.value());
  out.set_life(record.life);
  out.set_format(record.format);
  IdToWire(record.last, out.mutable_last());
  for (const BrokerId holder : record.holders) out.add_holders(holder.value());
  out.set_copies(record.copies);
  out.set_beat(record.beat);
  out.set_cluster(record.cluster);
  out.set_placement(record.placement);
  for (const BrokerCard& card : record.brokers) ToWire(card, out.add_brokers());
  for (const CommitId& start : record.epoch_starts) IdToWire(start, out.add_epoch_starts());
  if (record.acknowledged) IdToWire(*record.acknowledged, out.mutable_acknowledged());
  out.set_previous_cluster(record.previous_cluster);
  out.set_superseded_before(record.superseded_before);
  out.set_data_loss(record.data_loss);
  out.set_halt(static_cast<uint32_t>(record.halt));
  for (const std::string& name : record.drained) out.add_drained(name);
  out.set_halted_by(record.halted_by);
  if (record.halt != Halt::kNone) IdToWire(record.halted_at, out.mutable_halted_at());
  return out.SerializeAsString();
}

std::string EncodeRecordWithChecksum(const ClusterRecord& record) {
  const std::string bytes = EncodeRecord(record);
  wire::ClusterRecord trailer;
  trailer.set_checksum(Crc32c(bytes));
  return bytes + trailer.SerializeAsString();
}

std::optional<ClusterRecord> DecodeRecord(const std::string& bytes) {
  wire::ClusterRecord in;
  if (!in.ParseFromString(bytes) || in.epoch() == 0 || in.copies() == 0) return std::nullopt;
  constexpr size_t kTrailerBytes = 6;
  if (in.has_checksum() && in.checksum() != Crc32c({bytes.data(), bytes.size() - kTrailerBytes})) return std::nullopt;
  ClusterRecord record;
  record.epoch = in.epoch();
  record.leader = BrokerId(in.leader());
  record.life = in.life();
  record.format = in.format();
  record.last = IdFromWire(in.last());
  for (const uint64_t holder : in.holders()) record.holders.emplace_back(holder);
  record.copies = in.copies();
  record.beat = in.beat();
  record.cluster = in.cluster();
  record.placement = in.placement();
  for (const wire::BrokerCard& card : in.brokers()) record.brokers.push_back(FromWire(card));
  for (const wire::CommitId& start : in.epoch_starts()) record.epoch_starts.push_back(IdFromWire(start));
  if (in.has_acknowledged()) record.acknowledged = IdFromWire(in.acknowledged());
  record.previous_cluster = in.previous_cluster();
  record.superseded_before = in.superseded_before();
  record.data_loss = in.data_loss();
  record.halt = static_cast<Halt>(in.halt());
  record.drained = {in.drained().begin(), in.drained().end()};
  record.halted_by = in.halted_by();
  record.halted_at = IdFromWire(in.halted_at());
  return record;
}

void ToWire(const BrokerCard& card, wire::BrokerCard* out) {
  out->set_id(card.id.value());
  out->set_name(card.name);
  out->set_address(card.address);
  out->set_endpoint(card.endpoint);
  out->set_zone(card.zone);
}

BrokerCard FromWire(const wire::BrokerCard& card) {
  return {BrokerId(card.id()), card.name(), card.address(), card.endpoint(), card.zone()};
}

void ToWire(const Progress& progress, wire::FromFollower::Progress* out) {
  out->set_epoch(progress.epoch);
  IdToWire(progress.synced, out->mutable_synced());
  IdToWire(progress.counted, out->mutable_counted());
  out->set_missing(progress.missing);
  out->set_health(static_cast<uint32_t>(progress.health));
}

Progress FromWire(const wire::FromFollower::Progress& progress, BrokerId from) {
  return {BrokerId(),
          from,
          progress.epoch(),
          IdFromWire(progress.synced()),
          IdFromWire(progress.counted()),
          progress.missing(),
          static_cast<StoreHealth>(progress.health())};
}

void ToWire(const Entries& entries, wire::FromLeader::Entries* out) {
  out->set_epoch(entries.epoch);
  out->set_round(entries.round);
  IdToWire(entries.before, out->mutable_before());
  for (const Entry& entry : entries.entries) {
    wire::FromLeader::Entry* const added = out->add_entries();
    IdToWire(entry.id, added->mutable_id());
    added->set_operations(*entry.operations);
  }
  out->set_counted(entries.counted);
  out->set_take_over(entries.take_over);
}

absl::StatusOr<Entries> FromWire(wire::FromLeader::Entries* entries) {
  Entries out{BrokerId(), entries->epoch(),   entries->round(),    IdFromWire(entries->before()),
              {},         entries->counted(), entries->take_over()};
  CommitId before = out.before;
  for (wire::FromLeader::Entry& entry : *entries->mutable_entries()) {
    const CommitId id = IdFromWire(entry.id());
    const std::string_view operations = entry.operations();
    const std::optional<LastOperation> last = FindLast(operations);
    if (!last || id.sequence != before.sequence + 1 ||
        id.hash != ChainHash(before.hash, id.sequence, operations.substr(0, last->begin))) {
      return absl::DataLossError(fmt::format("received commit {} is corrupt or has a newer format", id.sequence));
    }
    out.entries.push_back({id, std::make_shared<const std::string>(std::move(*entry.mutable_operations()))});
    before = id;
  }
  return out;
}

absl::StatusOr<Entry> EntryOf(std::string operations) {
  const std::optional<LastOperation> last = FindLast(operations);
  if (!last) return absl::DataLossError("a commit has no operations");
  ASSIGN_OR_RETURN(const Applied applied, DecodeApplied(last->operation.key, last->operation.value));
  return Entry{{applied.sequence, applied.epoch, applied.hash},
               std::make_shared<const std::string>(std::move(operations))};
}

}  // namespace penstock::broker

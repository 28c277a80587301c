#include "broker/storage/disk/wal_commits.h"

#include <algorithm>
#include <iterator>

#include "broker/storage/disk/storage_check.h"
#include "broker/storage/disk/wal_scan.h"
#include "broker/storage/envelope.h"
#include "common/coding.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

using Kind = CommitBatch::Kind;

// RocksDB's tags of the operations that we write. A tag without a family means number 0.
struct OperationTag {
  uint8_t tag;
  Kind kind;
  bool has_family;
};
constexpr OperationTag kTags[] = {
    {0x0, Kind::kDelete, false},      {0x4, Kind::kDelete, true},        {0x1, Kind::kPut, false},
    {0x5, Kind::kPut, true},          {0x7, Kind::kSingleDelete, false}, {0x8, Kind::kSingleDelete, true},
    {0xF, Kind::kDeleteRange, false}, {0xE, Kind::kDeleteRange, true},
};
constexpr uint8_t kCommentTag = 0x3;  // a sync mark (wal_scan.h)
constexpr auto kUnknownFamily = static_cast<Family>(kFamilyCount);

// Visits the operations of a write batch, up to the first that we never write: DataLoss. By ourselves, because
// RocksDB's own reader takes what it meets for granted: in 7.8 the tags of transactions end the process. Its format:
//
//   batch     = sequence:8 count:4 { tag:1 [family] { size bytes }* }*    little-endian; family and size are varints
//
// `count` is that of all but comments.
absl::Status ForEachOperation(std::string_view batch,
                              absl::FunctionRef<absl::Status(const CommitBatch::Operation&)> visit) {
  Decoder decoder(batch);
  decoder.Raw(8);
  uint64_t count = 0;
  for (int shift = 0; shift < 32; shift += 8) count |= uint64_t{decoder.Byte()} << shift;
  while (decoder.ok() && !decoder.done()) {
    const uint8_t byte = decoder.Byte();
    if (byte == kCommentTag) {
      decoder.Bytes();
      continue;
    }
    const auto* const tag =
        std::find_if(std::begin(kTags), std::end(kTags), [&](auto known) { return known.tag == byte; });
    if (tag == std::end(kTags)) return absl::DataLossError("a write batch has an unknown operation");
    const uint64_t family = tag->has_family ? decoder.Varint() : 0;
    CommitBatch::Operation operation{
        tag->kind, static_cast<Family>(std::min<uint64_t>(family, kFamilyCount)), decoder.Bytes(), {}};
    if (CommitBatch::HasValue(operation.kind)) operation.value = decoder.Bytes();
    if (!decoder.ok()) break;
    --count;
    RETURN_IF_ERROR(visit(operation));
  }
  if (!decoder.ok()) return absl::DataLossError("a write batch is truncated");
  return count == 0 ? absl::OkStatus() : absl::DataLossError("a write batch has the wrong number of operations");
}

// The partition's byte stands before the name.
bool PutsApplied(const CommitBatch::Operation& operation) {
  return operation.kind == Kind::kPut && operation.family == Family::kMeta && !operation.key.empty() &&
         operation.key.substr(1) == std::string_view(AppliedKey(0)).substr(1);
}

}  // namespace

bool LoggedCommit::Follows(const Applied& previous) const {
  return applied && applied->sequence == previous.sequence + 1 &&
         applied->hash ==
             ChainHash(previous.hash, applied->sequence, std::string_view(writes.operations()).substr(0, hashed_bytes));
}

// RocksDB numbers its families in the order in which they were made, which is that of our numbers.
absl::StatusOr<LoggedCommit> ParseLoggedCommit(std::string_view payload) {
  LoggedCommit commit;
  RETURN_IF_ERROR(ForEachOperation(payload, [&](const CommitBatch::Operation& operation) {
    if (operation.family == kUnknownFamily) return absl::DataLossError("a write batch has an unknown column family");
    if (PutsApplied(operation)) {
      ASSIGN_OR_RETURN(commit.applied, DecodeApplied(operation.key, operation.value));
      commit.hashed_bytes = commit.writes.bytes();
    }
    commit.writes.Add(operation);
    return absl::OkStatus();
  }));
  return commit;
}

LoggedCommit ParseDamagedCommit(std::string_view payload,
                                absl::FunctionRef<void(Family family, std::string_view key)> broken) {
  LoggedCommit commit;
  // As far as it can be taken apart.
  (void)ForEachOperation(payload, [&](const CommitBatch::Operation& operation) {
    const auto& [kind, family, key, value] = operation;
    if (kind != Kind::kPut || family == kUnknownFamily || !HasEnvelope(family, key)) return absl::OkStatus();
    if (!OpenValue(key, value).ok()) {
      broken(family, key);
      return absl::OkStatus();
    }
    if (PutsApplied(operation)) {
      if (auto applied = DecodeApplied(key, value); applied.ok()) commit.applied = *applied;
    }
    commit.writes.Add(operation);
    return absl::OkStatus();
  });
  return commit;
}

void ForEachLoggedCommit(std::string_view content, absl::FunctionRef<bool(const LoggedCommit& commit)> visit) {
  ForEachWalRecord(content, /*damaged_too=*/false, [&](std::string_view payload, const WalRecordState&) {
    const absl::StatusOr<LoggedCommit> commit = ParseLoggedCommit(payload);
    return !commit.ok() || !commit->applied || visit(*commit);
  });
}

}  // namespace penstock::broker

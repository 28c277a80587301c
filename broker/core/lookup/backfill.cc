#include "broker/core/lookup/backfill.h"

#include <array>
#include <utility>
#include <vector>

#include "broker/core/lookup/key_index.h"
#include "broker/core/tasks/unscoped_keys.h"
#include "common/status.h"

namespace penstock::broker::lookup {
namespace {

// Tasks pass through the families in this order, so none can move behind the scan. Stored: never reorder.
constexpr std::array kBackfillPhases = {Family::kBlocks, Family::kTasks, Family::kHistory, Family::kTasks};
constexpr uint8_t kMigrationPhase = 3;  // the earlier ones build the index
constexpr int64_t kBackfillBytesPerStep = 256 << 10;
constexpr int64_t kBackfillBytesPerKey = 256;

}  // namespace

absl::Status Backfill::Restore() {
  const std::string key = context_.keys.KeyIndexProgress();
  const absl::StatusOr<std::string> value = context_.commit.Get(Family::kMeta, key);
  if (absl::IsNotFound(value.status())) return absl::OkStatus();
  RETURN_IF_ERROR(value.status());
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, *value));
  Decoder decoder(body);
  SetPhase(decoder.Byte());
  next_key_ = decoder.rest();
  return absl::OkStatus();
}

bool Backfill::follows_format6() const { return phase_ == kMigrationPhase && next_key_.empty(); }

void Backfill::SetPhase(uint8_t phase) {
  phase_ = phase;
  context_.key_index_built = phase >= kMigrationPhase;
  done_ = phase >= kBackfillPhases.size();
}

void Backfill::Tick(Lifecycle& lifecycle) {
  if (next_due() > context_.now.wall) return;
  for (int64_t budget = kBackfillBytesPerStep; budget > 0 && !done_;) {
    if (const absl::Status status = AdvancePhase(lifecycle, &budget); !status.ok()) {
      context_.Unreadable(status, "indexing unique keys");
      retry_time_ = context_.now.wall + kMinute;
      break;
    }
  }
  context_.PutBody(Family::kMeta, context_.keys.KeyIndexProgress(), static_cast<char>(phase_) + next_key_);
}

absl::Status Backfill::AdvancePhase(Lifecycle& lifecycle, int64_t* budget) {
  const Family family = kBackfillPhases[phase_];
  std::vector<std::pair<std::string, std::string>> found;
  RETURN_IF_ERROR(context_.commit.Scan(family, next_key_, "", [&](std::string_view key, std::string_view value) {
    found.emplace_back(key, value);
    *budget -= kBackfillBytesPerKey + static_cast<int64_t>(value.size());
    return *budget > 0;
  }));
  for (const auto& [key, value] : found) {
    const absl::Status status =
        phase_ == kMigrationPhase ? MigrateValue(lifecycle, key, value) : IndexValue(family, key, value);
    if (absl::IsDataLoss(status) || absl::IsNotFound(status)) {
      context_.Unreadable(status, "indexing unique keys");
    } else {
      RETURN_IF_ERROR(status);
    }
    next_key_ = key + '\0';
  }
  if (*budget > 0) {
    SetPhase(phase_ + 1);
    next_key_.clear();
  }
  return absl::OkStatus();
}

absl::Status Backfill::MigrateValue(Lifecycle& lifecycle, std::string_view key, std::string_view value) {
  Decoder decoder(key.substr(1));
  const TaskId task(decoder.Big64());
  if (decoder.rest() != "R") return absl::OkStatus();
  ASSIGN_OR_RETURN(const auto record, OpenRecord<records::TaskRecord>(key, value));
  return MigrateFailedTask(context_, lifecycle, task, record);
}

absl::Status Backfill::IndexValue(Family family, std::string_view key, std::string_view value) {
  Decoder decoder(key.substr(1));
  if (family == Family::kBlocks) return IndexBlock(BlockId(decoder.Big64()));
  if (family == Family::kTasks) {
    const TaskId task(decoder.Big64());
    if (decoder.rest() == "B") return IndexBlock(BlockId(task.block()));
    if (decoder.rest() != "R") return absl::OkStatus();
    ASSIGN_OR_RETURN(const auto record, OpenRecord<records::TaskRecord>(key, value));
    ASSIGN_OR_RETURN(const Entries entries, ReadEntries(context_, task, record));
    AddEntriesWithoutScope(context_, entries);
    return absl::OkStatus();
  }
  const uint32_t bucket = decoder.Big32();
  if (EndOfBucket(bucket) <= context_.now.wall || !Keys::AddressOfHistory(key)) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
  return VisitHistory(body, [&](const FinishedTask& task) {
    const Entries entries = EntriesOf(context_.keys, task);
    AddEntriesWithoutScope(context_, entries);
    ExpireEntries(context_, entries, bucket);
    return true;
  });
}

// Unlike the scan, the cache knows which blocks the commits in flight have deleted.
absl::Status Backfill::IndexBlock(BlockId id) {
  const BlockState* state = context_.state.FindBlock(id);
  const auto loaded = context_.blocks.Load(id, state != nullptr && state->compacted);
  if (absl::IsNotFound(loaded.status())) return absl::OkStatus();
  RETURN_IF_ERROR(loaded.status());
  const TaskBlock& block = **loaded;
  for (uint32_t slot = 0; slot < block.slot_count(); ++slot) {
    if (state != nullptr && state->is_finished(slot)) continue;
    const TaskId task(context_.keys.partition(), id.value(), slot);
    const Entries entries = EntriesOf(context_.keys, task, block.lane_of(slot).queue, block.spec(slot), nullptr);
    if (entries.empty()) continue;
    // A record takes precedence, and the scan reaches it later.
    const absl::Status record = context_.commit.Get(Family::kTasks, context_.keys.TaskRecord(task)).status();
    if (record.ok()) continue;
    if (!absl::IsNotFound(record)) return record;
    AddEntriesWithoutScope(context_, entries);
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::lookup

#include "broker/core/compaction/sweeper.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "broker/core/result_cache/entries.h"
#include "broker/core/tasks/janitor.h"
#include "broker/storage/compaction_record.h"
#include "common/status.h"
#include "penstock/internal/v1/erasure.pb.h"
#include "penstock/internal/v1/journal.pb.h"

namespace penstock::broker::compaction {
namespace {

constexpr size_t kRecordsPerStep = 256;
constexpr size_t kBlockBytesPerStep = 1 << 20;
constexpr size_t kIndexBytesPerStep = 32 << 10;
constexpr Span kWaitInterval = 100 * kMilli;
constexpr size_t kQueueKeyPrefixBytes = 1 + 1 + 4;

// Format 5 kept the unique keys of dropped slots.
bool HasFinishedData(const TaskBlock& block, const BlockState& state) {
  for (uint32_t slot = 0; slot < state.total; ++slot) {
    if (state.is_finished(slot) && (!block.dropped(slot) || !block.extras(slot).unique_key.empty())) return true;
  }
  return false;
}

QueueId QueueOfKey(std::string_view key) { return QueueId(Decoder(key.substr(2)).Big32()); }

// The relation from a task to its cache entry contains the cache key, and may outlast both.
absl::Status SweepCacheRelation(CoreContext& context, std::string_view key) {
  const auto relation = GetRecord<records::RelationRecord>(context.commit, Family::kIndex, std::string(key));
  if (absl::IsNotFound(relation.status())) return absl::OkStatus();
  RETURN_IF_ERROR(relation.status());
  if (relation->cache_key().empty()) return absl::OkStatus();
  absl::Status entry = context.commit.Get(Family::kIndex, relation->cache_key()).status();
  if (!absl::IsNotFound(entry)) return entry;
  context.commit.Delete(Family::kIndex, key);
  return absl::OkStatus();
}

}  // namespace

void Sweeper::Restore(const StoreReader& store) {
  const auto record = ReadCompactionRecord(store, context_.keys);
  if (!record.ok()) return context_.Unreadable(record.status(), "the compaction request");
  record_ = *record;
  Schedule();
}

void Sweeper::Apply(const StartCommand& command) {
  record_.set_id(context_.sequence);
  record_.set_request_time(context_.WallNow());
  record_.set_delete_archived_logs(command.delete_archived_logs);
  record_.clear_failed();
  StoreRecord();
  context_.ReplyTo(command.ticket, absl::OkStatus());
}

void Sweeper::Apply(const BudgetCommand& command) {
  budget_ = command.bytes;
  context_.ReplyTo(command.ticket, absl::OkStatus());
}

void Sweeper::StoreRecord() {
  context_.Put(Family::kMeta, context_.keys.First(kCompactionKind), record_);
  context_.effects.needs_sync = true;
  Schedule();
}

void Sweeper::Schedule() { next_due_ = record_.swept_id() == record_.id() || record_.failed() ? kNever : 0; }

void Sweeper::Tick(bool erasing) {
  const absl::StatusOr<Progress> progress = RunPhase(erasing);
  if (progress.ok() && *progress != Progress::kDone) {
    if (*progress == Progress::kWaiting) next_due_ = context_.now.wall + kWaitInterval;
    return;
  }
  next_key_.clear();
  if (!progress.ok()) {
    context_.Unreadable(progress.status(), "a record to be compacted");
    record_.set_failed(true);
  } else if (phase_ == Phase::kCheckpoint) {
    record_.set_swept_id(sweeping_id_);
    record_.set_swept_sequence(context_.sequence);
  } else {
    phase_ = static_cast<Phase>(static_cast<int>(phase_) + 1);
    return;
  }
  phase_ = Phase::kStart;
  StoreRecord();
}

absl::StatusOr<Sweeper::Progress> Sweeper::RunPhase(bool erasing) {
  switch (phase_) {
    case Phase::kStart:
      sweeping_id_ = record_.id();
      return Progress::kDone;
    case Phase::kDeletions:
      if (erasing || context_.queue_deleted || !context_.state.purged_lanes().empty()) return Progress::kWaiting;
      last_block_ = BlockId();
      end_block_ = BlockId(context_.state.next().block);
      return Progress::kDone;
    case Phase::kJournals:
      return SweepIndex('W', &Sweeper::AwaitJournal);
    case Phase::kBlocks:
      return SweepBlocks();
    case Phase::kUniqueKeys:
      return SweepIndex('U', &Sweeper::SweepUniqueKey);
    case Phase::kCacheKeys:
      return SweepIndex('C', &Sweeper::SweepCacheKey);
    case Phase::kExpiryLists:
      return SweepIndex('X', &Sweeper::SweepExpiryList);
    case Phase::kCopies:
      cooldowns_.ForgetEnded();
      checkpointer_.Demand();  // deletes the deltas and the previous checkpoint, which contain young keys
      return Progress::kDone;
    case Phase::kCheckpoint:
      if (checkpointer_.unfinished()) return Progress::kMore;
      // Shelves are built from the store, so it must have the rewritten blocks first.
      return context_.blocks.ClearShelves(end_block_) ? Progress::kDone : Progress::kWaiting;
  }
  return absl::InternalError("unknown phase");
}

absl::StatusOr<Sweeper::Progress> Sweeper::SweepBlocks() {
  size_t bytes = 0;
  for (size_t count = 0; count < kRecordsPerStep && bytes < kBlockBytesPerStep; ++count) {
    const auto next = context_.state.blocks().upper_bound(last_block_);
    if (next == context_.state.blocks().end() || end_block_ < next->first) return Progress::kDone;
    BlockState* const state = next->second.get();
    if (state->alive < state->total) {
      ASSIGN_OR_RETURN(const auto block, context_.blocks.Load(state->id, state->compacted));
      bytes += block->body().size();
      if (HasFinishedData(*block, *state)) {
        if (budget_ == 0) return Progress::kWaiting;
        budget_ -= std::min<uint64_t>(budget_, DropFinishedSlots(context_, *block, state));
      }
    }
    last_block_ = state->id;
  }
  return Progress::kMore;
}

absl::StatusOr<Sweeper::Progress> Sweeper::SweepIndex(char kind, Visitor visit) {
  if (next_key_.empty()) next_key_ = context_.keys.First(kind);
  std::vector<std::pair<std::string, std::string>> page;
  size_t bytes = 0;
  bool at_end = true;
  RETURN_IF_ERROR(context_.commit.Scan(Family::kIndex, next_key_, context_.keys.Past(kind),
                                       [&](std::string_view key, std::string_view value) {
                                         page.emplace_back(key, value);
                                         bytes += value.size();
                                         at_end = page.size() < kRecordsPerStep && bytes < kIndexBytesPerStep;
                                         return at_end;
                                       }));
  for (const auto& [key, value] : page) {
    ASSIGN_OR_RETURN(const Progress progress, (this->*visit)(key, value));
    if (progress != Progress::kDone) return progress;
    next_key_ = key + '\0';
  }
  return at_end ? Progress::kDone : Progress::kMore;
}

// The journal of a deleted workflow is removed in several steps.
absl::StatusOr<Sweeper::Progress> Sweeper::AwaitJournal(const std::string& key, const std::string& /*value*/) {
  const TaskId task(Decoder(std::string_view(key).substr(2)).Big64());
  const auto journal = GetRecord<records::JournalRecord>(context_.commit, Family::kTasks, context_.keys.Journal(task));
  if (absl::IsNotFound(journal.status())) return Progress::kDone;
  RETURN_IF_ERROR(journal.status());
  return journal->discarded() ? Progress::kWaiting : Progress::kDone;
}

absl::StatusOr<Sweeper::Progress> Sweeper::SweepUniqueKey(const std::string& key, const std::string& value) {
  ASSIGN_OR_RETURN(const auto unique, OpenRecord<records::UniqueRecord>(key, value));
  const bool expired = unique.until() != 0 && unique.until() <= context_.now.wall && !lifecycle_.SuccessorOf(unique);
  if (context_.state.FindQueue(QueueOfKey(key)) == nullptr) {
    context_.commit.Delete(Family::kIndex, key);
  } else if (expired) {
    lifecycle_.ExpireUniqueKey(key, unique);
  }
  return Progress::kDone;
}

absl::StatusOr<Sweeper::Progress> Sweeper::SweepCacheKey(const std::string& key, const std::string& /*value*/) {
  if (const QueueState* const queue = context_.state.FindQueue(QueueOfKey(key))) {
    result_cache::Entries entries(context_, lifecycle_);
    const auto entry = entries.Find(*queue, std::string_view(key).substr(kQueueKeyPrefixBytes));
    if (entry && entry->has_result()) return Progress::kDone;
    if (entry && !entries.Joinable(*entry).empty()) {
      context_.Put(Family::kIndex, key, *entry);  // without its expired result
      return Progress::kDone;
    }
  }
  context_.commit.Delete(Family::kIndex, key);
  return Progress::kDone;
}

// A key that is created again is also listed again, so the entries of deleted keys are not needed.
absl::StatusOr<Sweeper::Progress> Sweeper::SweepExpiryList(const std::string& key, const std::string& value) {
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
  std::string kept;
  for (Decoder decoder(body); !decoder.done();) {
    const std::string_view target = decoder.Bytes();
    if (!decoder.ok()) return absl::DataLossError("an expiry list is corrupt");
    if (target.size() > 1 && (target[1] == 'U' || target[1] == 'C')) {
      const absl::Status found = context_.commit.Get(Family::kIndex, target).status();
      if (absl::IsNotFound(found)) continue;
      RETURN_IF_ERROR(found);
    }
    if (target.size() > 1 && target[1] == 'L') RETURN_IF_ERROR(SweepCacheRelation(context_, target));
    PutBytes(&kept, target);
  }
  if (kept.empty()) {
    context_.commit.Delete(Family::kIndex, key);
  } else if (kept.size() < body.size()) {
    context_.PutBody(Family::kIndex, key, kept);
  }
  return Progress::kDone;
}

}  // namespace penstock::broker::compaction

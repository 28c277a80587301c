#include "broker/core/recovery/rebuild.h"

#include "broker/core/erasure/backlog.h"
#include "broker/core/output/recovery.h"
#include "broker/core/recovery/feature_repair.h"
#include "broker/core/recovery/rebuilder.h"
#include "broker/core/state/epochs.h"
#include "broker/core/state/id_salts.h"
#include "broker/core/state/state_codec.h"
#include "common/coding.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace recovery {
namespace {

constexpr size_t kKeysPerList = 1'000;

// The rebuilt checkpoint has no young keys, so every timer must go to the store.
CoreOptions WithoutYoungKeys(CoreOptions options) {
  options.young_bytes = 0;
  return options;
}

}  // namespace

Rebuilder::Rebuilder(const CoreOptions& options, const StoreReader& from, Time wall, Store* to,
                     RebuildListener* listener)
    : from_(from),
      wall_(wall),
      to_(*to),
      listener_(*listener),
      known_(options, from),
      new_(WithoutYoungKeys(options), *to) {}

absl::StatusOr<RebuildReport> Rebuilder::Run() {
  RETURN_IF_ERROR(LoadNames());
  RecoverKnown();
  RETURN_IF_ERROR(LoadHistory());
  RETURN_IF_ERROR(LoadDone());
  RETURN_IF_ERROR(FindBlocks());
  RETURN_IF_ERROR(ForEachBlock([this](const auto& block, bool) {
    journals_.NoteParents(*block);
    return ChooseLanes(*block);
  }));
  RETURN_IF_ERROR(ForEachBlock([this](const auto& block, bool compacted) { return RebuildBlock(block, compacted); }));
  RETURN_IF_ERROR(SaveWithoutBlock());
  RETURN_IF_ERROR(journals_.Finish([this] { return copier_.FlushIfFull(); }));
  for (const TaskId task : streams_) {
    RETURN_IF_ERROR(output::RepairStream(known_, new_, task, [this] { return copier_.FlushIfFull(); }));
  }
  RETURN_IF_ERROR(files_.Finish());
  RETURN_IF_ERROR(deduplication_.Save());
  RETURN_IF_ERROR(SaveProducers());
  RETURN_IF_ERROR(KeepQueuesOfHistory());
  ASSIGN_OR_RETURN(const uint64_t cursor_version, RepairFeatureRecords(copier_, time_seen_, &report_));
  See(cursor_version, 0);
  RETURN_IF_ERROR(FindLost());
  RETURN_IF_ERROR(SaveLists());
  RETURN_IF_ERROR(SaveState());
  return report_;
}

void Rebuilder::Saved(TaskId task, QueueId queue, State state, std::string_view note) {
  ++report_.saved;
  listener_.OnSaved({task, new_.state.FindQueue(queue)->name, state, note});
}

void Rebuilder::Lost(TaskId task, std::string_view why, bool whole_block) {
  if (!lost_.insert(task).second) return;
  ++report_.lost;
  listener_.OnLost({task, whole_block, why});
}

// A token that was given out, and a time that had come.
void Rebuilder::See(uint64_t token, Time time) {
  epoch_seen_ = std::max(epoch_seen_, token >> 40);
  time_seen_ = std::max(time_seen_, time);
}

// The broker removes the history of a missing queue, so a queue whose record was lost must return. A queue may also
// be missing because it is being deleted, or was deleted before format 6, which introduced salts.
absl::Status Rebuilder::KeepQueuesOfHistory() {
  RETURN_IF_ERROR(RestoreIdSalts(known_, from_));
  ASSIGN_OR_RETURN(const erasure::Backlog backlog, erasure::ReadBacklog(from_, keys_));
  for (const auto& [id, count] : completed_) {
    QueueState* queue = new_.state.FindQueue(id);
    if (queue == nullptr && (known_.id_salts.empty() || backlog.queues > 0)) continue;
    if (queue == nullptr) queue = RecoverQueue(id, "");
    // Deleting a queue without completions skips the history.
    queue->counters.completed_total = std::max(queue->counters.completed_total, count);
  }
  return absl::OkStatus();
}

QueueState* Rebuilder::RecoverQueue(QueueId id, const std::string& name) {
  const bool known = !name.empty() && new_.state.FindQueue(name) == nullptr;
  QueueState* queue = new_.state.AddQueue(id, known ? name : fmt::format("recovered-{}", id.value()));
  queue->settings = new_.options.queue_defaults;
  queue->create_time = wall_;
  queue->kept_input = true;  // nobody knows
  PutQueueRecord(new_, *queue);
  return queue;
}

// The records of deleted blocks stay until the last retained result is gone.
absl::Status Rebuilder::SaveProducers() {
  return copier_.EachOf(Family::kIndex, 'P', [&](std::string_view key, std::string_view value) {
    new_.commit.Put(Family::kIndex, key, value);
    const BlockId block(Decoder(key.substr(2)).Big64());
    if (blocks_.contains(block)) return absl::OkStatus();
    const auto history = history_.find(block);
    new_.forgotten[history != history_.end() ? history->second.addresses.LastBucket() : 0].emplace_back(key);
    return absl::OkStatus();
  });
}

// What is forgotten when its time has passed; among it where the history of blocks stands that are gone.
absl::Status Rebuilder::SaveLists() {
  for (const auto& [id, block] : history_) {
    const std::string key = keys_.Finishes(id);
    new_.PutBody(Family::kIndex, key, block.addresses.body());
    new_.forgotten[block.addresses.LastBucket()].push_back(key);
    RETURN_IF_ERROR(copier_.FlushIfFull());
  }
  uint64_t number = 0;
  for (const auto& [bucket, keys] : new_.forgotten) {
    for (size_t begin = 0; begin < keys.size(); begin += kKeysPerList) {
      std::string body;
      for (size_t i = begin; i < std::min(keys.size(), begin + kKeysPerList); ++i) PutBytes(&body, keys[i]);
      new_.PutBody(Family::kIndex, keys_.ExpiryList(bucket, number++), body);
      RETURN_IF_ERROR(copier_.FlushIfFull());
    }
  }
  return absl::OkStatus();
}

absl::Status Rebuilder::SaveState() {
  new_.state.ClearChanges();
  for (const auto& [name, queue] : new_.state.queues()) {
    QueueCounters& counters = queue->counters;
    const uint64_t alive =
        counters.scheduled + counters.available + counters.retryable + counters.blocked + counters.dead;
    counters.enqueued_total = std::max(counters.enqueued_total, alive);
  }
  Applied& applied = report_.applied;
  ++applied.sequence;
  applied.epoch = EpochOfRestore(wall_, new_.options.numbers_begin, epoch_seen_);
  applied.time_micros = time_seen_;
  const auto blocks = EncodeBlocks(new_.state, new_.options.checkpoint_piece_bytes);
  LaneId lane;
  for (uint32_t number = 0; lane != kPastLanes; ++number) {
    std::string piece = EncodePiece(new_.state, /*first=*/number == 0);
    if (number < blocks.size()) piece += blocks[number];
    const size_t piece_bytes = piece.size() + new_.options.checkpoint_piece_bytes;
    if (number + 1 >= blocks.size()) lane = AddLanes(new_.state, lane, applied.sequence, piece_bytes, &piece);
    new_.PutBody(Family::kMeta, keys_.CheckpointPiece(applied.sequence, number), piece);
    RETURN_IF_ERROR(copier_.FlushIfFull());
  }
  std::string in_use;
  PutVarint(&in_use, applied.sequence);
  new_.PutBody(Family::kMeta, keys_.CheckpointInUse(), in_use);
  const std::string key = AppliedKey(keys_.partition());
  new_.commit.Put(Family::kMeta, key, EncodeApplied(key, applied));
  return copier_.Flush(/*sync=*/true);
}

}  // namespace recovery

absl::StatusOr<RebuildReport> RebuildStore(const CoreOptions& options, const StoreReader& from, Time wall, Store* to,
                                           RebuildListener* listener) {
  return recovery::Rebuilder(options, from, wall, to, listener).Run();
}

}  // namespace penstock::broker

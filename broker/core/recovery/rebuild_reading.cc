// Reads what is left of the damaged store.

#include "broker/core/recovery/rebuilder.h"
#include "broker/core/state/checkpoint.h"
#include "broker/storage/envelope.h"
#include "broker/storage/history_reader.h"
#include "broker/storage/task_records.h"
#include "common/coding.h"
#include "common/status.h"

namespace penstock::broker::recovery {

absl::Status Rebuilder::LoadNames() {
  for (const char kind : {'t', 'q'}) {
    const auto restore = kind == 't' ? RestoreType : RestoreQueue;
    const auto load = [&](std::string_view key, std::string_view value) -> absl::Status {
      new_.commit.Put(Family::kMeta, key, value);
      RETURN_IF_ERROR(restore(key, value, &known_.state));
      return restore(key, value, &new_.state);
    };
    RETURN_IF_ERROR(copier_.EachOf(Family::kMeta, kind, load));
  }
  return absl::OkStatus();
}

// The old state, as far as it can be replayed.
void Rebuilder::RecoverKnown() {
  const std::string key = AppliedKey(keys_.partition());
  const auto value = from_.Get(Family::kMeta, key);
  const auto applied = value.ok() ? DecodeApplied(key, *value) : value.status();
  if (applied.ok()) report_.applied = *applied;
  // Every commit has a delta or a checkpoint: the last of them is as good.
  from_
      .ScanBackward(Family::kDeltas, "", "",
                    [&](std::string_view delta, auto) {
                      const uint64_t last = Decoder(delta.substr(1)).Big64();
                      report_.applied.sequence = std::max(report_.applied.sequence, last);
                      return false;
                    })
      .IgnoreError();
  absl::Status status = Checkpointer(known_).Recover(from_, report_.applied.sequence);
  if (!applied.ok()) status = applied.status();
  report_.state_known = status.ok();
  report_.state_problem = std::string(status.message());
  // Young keys of an earlier moment would hold over what came later: such tasks begin anew.
  if (!status.ok()) known_.state.young() = YoungKeys();
  NextNumbers& next = new_.state.next();
  const NextNumbers& old = known_.state.next();
  next = {std::max(next.block, old.block), std::max(next.lane, old.lane), std::max(next.queue, old.queue),
          std::max(next.type, old.type), std::max(next.session, old.session)};
  for (const auto& [name, queue] : new_.state.queues()) {
    QueueCounters& counters = queue->counters;
    counters = known_.state.FindQueue(queue->id)->counters;
    counters.scheduled = counters.available = counters.running = counters.retryable = counters.dead = 0;
    counters.blocked = counters.stopped = 0;
  }
  epoch_seen_ = report_.applied.epoch;
  time_seen_ = report_.applied.time_micros;
  known_.state.ForEachLease([&](const Lease& lease) { See(lease.token.value(), 0); });
}

absl::Status Rebuilder::LoadHistory() {
  return copier_.Each(Family::kHistory, "", "", [&](std::string_view key, std::string_view value) -> absl::Status {
    const std::optional<HistoryAddress> address = Keys::AddressOfHistory(key);
    if (!address) return absl::OkStatus();  // it is copied with its entry
    report_.applied.sequence = std::max(report_.applied.sequence, address->sequence);
    ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
    const auto keep = [&](const FinishedTask& finished) {
      ++report_.finished;
      See(finished.token.value(), finished.end_time);
      ++completed_[finished.queue];
      NoteUsed(BlockId(finished.task.block()));
      BlockHistory& block = history_[BlockId(finished.task.block())];
      block.finished.insert(finished.task.slot());
      block.addresses.Add(*address, finished.task.slot());
      return CopyDetached(finished, address->bucket);
    };
    ASSIGN_OR_RETURN(const std::string kept, RewriteHistory(body, keep));
    if (!kept.empty()) new_.PutBody(Family::kHistory, std::string(key), kept);
    return absl::OkStatus();
  });
}

// False if one is lost. The task is then forgotten, as if its history record were lost.
bool Rebuilder::CopyDetached(const FinishedTask& task, uint32_t bucket) {
  std::vector<std::pair<std::string, std::string>> values;
  for (const std::string& key : DetachedKeys(keys_, task, bucket)) {
    absl::StatusOr<std::string> value = ReadDetached(from_, key);
    if (!value.ok()) return false;
    values.emplace_back(key, *std::move(value));
  }
  for (const auto& [key, value] : values) new_.PutBody(Family::kHistory, key, value);
  return true;
}

// Finished tasks whose record is lost: the index tells how they ended.
absl::Status Rebuilder::LoadDone() {
  return copier_.EachOf(Family::kIndex, 'D', [&](std::string_view key, std::string_view) {
    Decoder decoder(key.substr(2));
    decoder.Raw(4);
    const auto state = static_cast<State>(decoder.Byte());
    const auto end = static_cast<Time>(decoder.Big64());
    const TaskId task(decoder.Big64());
    if (!known_.commit.Get(Family::kTasks, keys_.TaskRecord(task)).ok()) done_[task] = {state, end};
    return absl::OkStatus();
  });
}

absl::Status Rebuilder::FindBlocks() {
  RETURN_IF_ERROR(copier_.Each(Family::kBlocks, "", "", [&](std::string_view key, std::string_view) {
    blocks_[BlockId(Decoder(key.substr(1)).Big64())] = false;
    return absl::OkStatus();
  }));
  RETURN_IF_ERROR(copier_.Each(Family::kTasks, "", "", [&](std::string_view key, std::string_view) {
    Decoder decoder(key.substr(1));
    const TaskId task(decoder.Big64());
    // A block may be there twice if the commit that compacted it was lost in part; the later form is enough.
    if (decoder.Byte() == 'B') blocks_[BlockId(task.block())] = true;
    return absl::OkStatus();
  }));
  if (!blocks_.empty()) NoteUsed(blocks_.rbegin()->first);
  return absl::OkStatus();
}

absl::Status Rebuilder::ForEachBlock(absl::FunctionRef<absl::Status(const Block& block, bool compacted)> visit) {
  for (const auto& [id, compacted] : blocks_) {
    ASSIGN_OR_RETURN(const Block block, known_.blocks.Load(id, compacted));
    RETURN_IF_ERROR(visit(block, compacted));
  }
  return absl::OkStatus();
}

// Takes one task after the other of [begin, end) of kTasks.
absl::Status Rebuilder::EachTask(const std::string& begin, const std::string& end,
                                 absl::FunctionRef<void(Facts facts)> visit) {
  Facts facts;
  auto finish = [&] {
    if (facts.id.empty()) return;
    // It may be damaged alone.
    if (facts.record) facts.record->set_has_checkpoint(facts.checkpoint);
    visit(std::exchange(facts, Facts()));
  };
  const auto read = [&](std::string_view key, std::string_view value) -> absl::Status {
    Decoder decoder(key.substr(1));
    const TaskId task(decoder.Big64());
    const char kind = static_cast<char>(decoder.Byte());
    if (kind == 'B' || kind == 'M') return absl::OkStatus();
    if (task != facts.id) finish();
    facts.id = task;
    if (kind == 'R') {
      ASSIGN_OR_RETURN(records::TaskRecord record, OpenRecord<records::TaskRecord>(key, value));
      facts.record = std::make_unique<records::TaskRecord>(std::move(record));
      See(facts.record->last_token(), facts.record->end_time());
    } else if (kind == 'J') {
      ASSIGN_OR_RETURN(facts.journal, OpenRecord<records::JournalRecord>(key, value));
    } else if (kind == 'S') {
      ASSIGN_OR_RETURN(records::SpecRecord spec, OpenRecord<records::SpecRecord>(key, value));
      // Without its payload, the change counts as lost.
      if (AttachLargeSpec(from_, keys_, task, &spec).ok()) {
        facts.changed = std::make_shared<const ChangedTask>(std::move(spec));
      }
    } else {
      facts.belongings.emplace_back(key, value);
      if (kind == 'A') facts.attempts = decoder.Big32() + 1;
      if (kind == 'L') facts.log_records = decoder.Big32() + 1;
      facts.checkpoint = facts.checkpoint || kind == 'P';
      facts.has_output = facts.has_output || kind == 'T';
    }
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(copier_.Each(Family::kTasks, begin, end, read));
  finish();
  return absl::OkStatus();
}

// Whether the block says nothing new any more: its task has ended.
bool Rebuilder::IsFinished(TaskId task) {
  const BlockId block(task.block());
  const BlockState* state = known_.state.FindBlock(block);
  if (state != nullptr && state->is_finished(task.slot())) return true;
  const auto history = history_.find(block);
  return history != history_.end() && history->second.finished.contains(task.slot());
}

// Its lane was purged, and the task was not cleared away yet. (A lane that is gone otherwise had no task left, so the
// task's record is lost.) A task that runs needs no lane.
bool Rebuilder::WasPurged(TaskId task, LaneId lane) {
  const auto& purged = known_.state.purged_lanes();
  return std::any_of(purged.begin(), purged.end(), [&](const auto& gone) { return gone.lane == lane; }) &&
         known_.state.FindLease(task) == nullptr;
}

// The first key of kTasks that belongs to a block.
std::string Rebuilder::TaskPrefix(BlockId block) const {
  std::string key = keys_.TaskRecord(TaskId(keys_.partition(), block.value(), 0));
  key.pop_back();
  return key;
}

}  // namespace penstock::broker::recovery

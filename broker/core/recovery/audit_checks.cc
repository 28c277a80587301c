// Compares indexes, workflows, files and counters with the tasks that were found.

#include <utility>

#include "broker/core/files/recovery.h"
#include "broker/core/lookup/backfill.h"
#include "broker/core/lookup/key_index.h"
#include "broker/core/recovery/store_audit.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/model/release.h"
#include "broker/storage/block_outline.h"
#include "broker/storage/history.h"
#include "common/coding.h"

namespace penstock::broker::recovery {

void Audit::CheckFormerHolder(TaskId task, std::string_view key) {
  const auto place = places_.find(task);
  if (place != places_.end() && place->second.kind != Place::kFinished) return;
  Problem("unique key {} refers to {}, which is neither unfinished nor dead", key, task.ToString());
}

// A unique key without a window belongs to a task that is not finished; perhaps only until that is handed out.
void Audit::CheckHolder(TaskId task, std::string_view key) {
  const auto place = places_.find(task);
  if (place == places_.end() || place->second.kind == Place::kDeadSet || place->second.kind == Place::kFinished) {
    return Problem("unique key {} is held by {}, which is not waiting or running", key, task.ToString());
  }
  const auto block = blocks_.find(BlockId(task.block()));
  if (block == blocks_.end() || !ExtrasOf(task, *block->second).unique_waiting) return;
  const records::TaskRecord* record = RecordOf(task);
  if (place->second.kind == Place::kLease || (record != nullptr && record->handed_out())) {
    ProblemOf(task, "unique key {1} is held by {0}, which was already dispatched", key);
  }
}

void Audit::CheckKeyIndex() {
  Need(lookup::Backfill(context_).Restore(), "the progress of the key index");
  for (const auto& [task, place] : places_) {
    const auto block = blocks_.find(BlockId(task.block()));
    if (const records::TaskRecord* record = RecordOf(task)) {
      // Other checks report a missing spec.
      key_index_.Expect(lookup::ReadEntries(context_, task, *record).value_or(lookup::Entries()), true);
    } else if (block != blocks_.end() && task.slot() < block->second->slot_count()) {
      const QueueId queue = block->second->lane_of(task.slot()).queue;
      key_index_.Expect(lookup::EntriesOf(context_.keys, task, queue, block->second->spec(task.slot()), nullptr), true);
    }
  }
  key_index_.Compare(*this);
}

void Audit::CheckIndexes() {
  for (const std::string& key : finished_) {
    const bool done = key[1] == 'D';
    Decoder decoder(key);
    decoder.Raw(done ? 1 + 1 + 4 + 1 + 8 : 1 + 1 + 8);
    ProblemOf(TaskId(decoder.Big64()), "the {1} has a stale entry for {0}",
              done ? "index of finished tasks" : "retention index");
  }
  Each(Family::kIndex, 'U', [&](std::string_view key, std::string_view value) {
    const auto record = Read<records::UniqueRecord>(key, value, "unique key");
    const std::string_view unique_key = KeyOfName(Keys::NameOfUnique(key));
    if (record && record->released()) {
      if (record->until() == 0) CheckFormerHolder(TaskId(record->task_id()), unique_key);
      return;
    }
    ++report_.unique_keys;
    if (record && record->until() == 0) CheckHolder(TaskId(record->task_id()), unique_key);
  });
  Each(Family::kIndex, 'F', [&](std::string_view key, std::string_view value) {
    Need(DecodeAddresses(Open(key, value, "history addresses")).status(), "history addresses");
    const BlockId block(Decoder(key.substr(2)).Big64());
    if (blocks_.contains(block)) Problem("block {} is stored, but its history marks it as deleted", block.value());
  });
  Each(Family::kIndex, 'p', [&](std::string_view key, std::string_view) {
    const TaskId task(Decoder(key.substr(2)).Big64());
    if (!large_specs_.contains(task)) ProblemOf(task, "a payload of task {} is orphaned");
  });
  Each(Family::kIndex, 'S', [&](std::string_view key, std::string_view) {
    Decoder decoder(key.substr(2));
    const LaneId id(decoder.Big32());
    const uint64_t segment = decoder.Big64();
    const Lane* lane = context_.state.FindLane(id);
    bool known = lane != nullptr && segment >= lane->runs.segment_deleted() && segment < lane->runs.segment_end();
    for (const auto& garbage : context_.state.segment_garbage()) {
      known = known || (garbage.lane == id && segment >= garbage.begin && segment < garbage.end);
    }
    if (!known) Problem("segment {} of lane {} is orphaned", segment, id.value());
  });
}

void Audit::ReadSummaries() {
  Each(Family::kIndex, 'b', [&](std::string_view key, std::string_view value) {
    absl::StatusOr<BlockSummary> summary = BlockSummary::Parse(Open(key, value, "block summary"));
    Need(summary.status(), "block summary");
    if (!summary.ok()) return;
    const uint64_t last = summary->last();
    summaries_.emplace(last, *std::move(summary));
  });
}

void Audit::CheckSummary(TaskId task, QueueId queue) {
  const auto found = summaries_.lower_bound(task.block());
  if (found == summaries_.end() || !found->second.Covers(task.block())) return;
  if (!found->second.queues[queue].test(task.block() - found->second.first)) {
    ProblemOf(task, "the summary of its block hides task {} from searches");
  }
}

void Audit::CheckSummariesAndOutlines() {
  for (const auto& [task, record] : records_) CheckSummary(task, QueueId(record.queue_id()));
  for (const auto& [id, block] : blocks_) {
    for (uint32_t slot = 0; slot < block->slot_count(); ++slot) {
      CheckSummary(TaskId(context_.options.partition, id.value(), slot), block->lane_of(slot).queue);
    }
  }
  Each(Family::kIndex, 'o', [&](std::string_view key, std::string_view value) {
    const BlockId id(Decoder(key.substr(2)).Big64());
    const auto block = blocks_.find(id);
    if (block == blocks_.end() || Open(key, value, "outline") != EncodeOutline(*block->second)) {
      Problem("the outline of block {} is orphaned, or differs from it", id.value());
    }
  });
}

// A task that waits and dies of it one day is known to the index, by that time or an earlier one.
void Audit::CheckExpiry() {
  std::map<BlockId, Time> known;
  Each(Family::kIndex, 'E', [&](std::string_view key, std::string_view) {
    Decoder decoder(key.substr(2));
    const auto time = static_cast<Time>(decoder.Big64());
    known.try_emplace(BlockId(decoder.Big64()), time);  // the first is the earliest
  });
  for (const auto& [task, place] : places_) {
    if (place.kind != Place::kLane && place.kind != Place::kTimers) continue;
    const auto block = blocks_.find(BlockId(task.block()));
    if (block == blocks_.end()) continue;
    const SlotExtras& extras = ExtrasOf(task, *block->second);
    const Time deadline = Lifecycle::DeadlineOf(extras, block->second->create_time(), RecordOf(task)).time;
    if (deadline == kNever) continue;
    const auto found = known.find(block->first);
    // A change of the retention does not rewrite the index.
    if (found == known.end() || (found->second > deadline && !extras.follows_retention))
      ProblemOf(task, "task {} would never expire");
  }
}

void Audit::CheckWorkflows() {
  for (const auto& [task, place] : places_) {
    const auto block = blocks_.find(BlockId(task.block()));
    if (place.kind == Place::kFinished || block == blocks_.end() || task.slot() >= block->second->slot_count())
      continue;
    const records::TaskRecord* record = RecordOf(task);
    if (record == nullptr) record = &records::TaskRecord::default_instance();
    const flows::ParentLink& parent = ExtrasOf(task, *block->second).parent;
    if (parent.task == 0 && !record->has_journal() && static_cast<State>(record->state()) != State::kBlocked) continue;
    const ChangedTask* changed = ChangeOf(task);
    const bool dead = place.kind == Place::kDeadSet;
    workflows_.tasks[task] = {
        .record = record,
        .lease = context_.state.FindLease(task),
        .spec = changed != nullptr ? std::string_view(changed->record.spec()) : block->second->spec(task.slot()),
        .parent = parent,
        .dead = dead,
        .purged = place.kind == Place::kPurgedLane || place.kind == Place::kPurgedTimers ||
                  (dead && context_.state.FindQueue(QueueId(record->queue_id())) == nullptr)};
  }
  flows::AuditJournals(context_, std::move(workflows_), &report_);
}

void Audit::CheckFiles() {
  files::Census census{records_};
  for (const auto& [task, place] : places_) {
    if (place.kind == Place::kFinished) {
      if (RecordOf(task)->has_files()) census.specs[task] = RecordOf(task)->input();
      continue;
    }
    const auto block = blocks_.find(BlockId(task.block()));
    if (block == blocks_.end() || task.slot() >= block->second->slot_count()) continue;
    if (!ExtrasOf(task, *block->second).has_files) continue;
    const ChangedTask* changed = ChangeOf(task);
    census.specs[task] =
        changed != nullptr ? std::string_view(changed->record.spec()) : block->second->spec(task.slot());
  }
  files::AuditFiles(*this, census, &stored_bytes_);
}

void Audit::CompareStoredBytes() {
  if (!report_.findings.empty()) return;  // any lost record would be reported a second time
  for (const auto& [id, block] : blocks_) stored_bytes_.AddBlock(*block);
  for (const std::string& difference : stored_bytes_.Compare(report_.applied.time_micros)) Problem("{}", difference);
}

void Audit::ComparePinned() {
  std::map<QueueId, std::map<std::string, uint64_t>> pinned;
  for (const auto& [task, record] : records_) {
    if (record.release().empty() || IsFinal(static_cast<State>(record.state()))) continue;
    const QueueId queue(record.queue_id());
    ++pinned[queue][record.release()];
    const std::string_view release = releases::ReleaseOf(context_.state.TypeLabels(TypeId(record.type_id())));
    if (release != record.release() && context_.state.FindQueue(queue) != nullptr) {
      Problem("task {} has the type of another release", task.ToString());
    }
  }
  for (const auto& [name, queue] : context_.state.queues()) {
    if (queue->pinned != pinned[queue->id]) Problem("queue {} miscounts the tasks of its releases", name);
  }
}

void Audit::CompareQueues() {
  for (const auto& [task, record] : records_) {
    if (record.has_stop()) ++counters_[QueueId(record.queue_id())].stopped;
  }
  for (const auto& [name, queue] : context_.state.queues()) {
    const QueueCounters& kept = queue->counters;
    const QueueCounters& c = counters_[queue->id];
    const auto compare = [this, queue_name = std::string_view(name)](std::string_view what, uint64_t a, uint64_t b) {
      if (a != b) Problem("queue {} counts {} {} tasks but has {}", queue_name, a, what, b);
    };
    compare("scheduled", kept.scheduled, c.scheduled);
    compare("available", kept.available, c.available);
    compare("running", kept.running, c.running);
    compare("retryable", kept.retryable, c.retryable);
    compare("blocked", kept.blocked, c.blocked);
    compare("stopped", kept.stopped, c.stopped);
    compare("dead", kept.dead, c.dead);
    if (queue->waiting_bytes != bytes_[queue->id]) {
      Problem("queue {} counts {} waiting bytes but has {}", name, queue->waiting_bytes, bytes_[queue->id]);
    }
    report_.queues.push_back({c, name});
  }
}

}  // namespace penstock::broker::recovery

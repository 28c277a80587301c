#include "broker/core/recovery/rebuild.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "broker/core/erasure/backlog.h"
#include "broker/core/files/recovery.h"
#include "broker/core/output/recovery.h"
#include "broker/core/quarantine/suspicion.h"
#include "broker/core/recovery/deduplication_repair.h"
#include "broker/core/recovery/feature_repair.h"
#include "broker/core/recovery/journal_repair.h"
#include "broker/core/recovery/record_copier.h"
#include "broker/core/releases/counts.h"
#include "broker/core/releases/types.h"
#include "broker/core/state/checkpoint.h"
#include "broker/core/state/core_context.h"
#include "broker/core/state/epochs.h"
#include "broker/core/state/id_salts.h"
#include "broker/core/state/lane_head.h"
#include "broker/core/state/state_codec.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/timers.h"
#include "broker/model/labels.h"
#include "broker/model/release.h"
#include "broker/storage/history.h"
#include "broker/storage/task_block.h"
#include "broker/storage/task_records.h"
#include "common/coding.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

constexpr size_t kKeysPerList = 1'000;

// What history says of a block's tasks.
struct BlockHistory {
  std::set<uint32_t> finished;
  std::vector<HistoryAddress> addresses;
};

// A task with all that is stored of it.
struct Facts : Lifecycle::StoredTask {
  std::vector<std::pair<std::string, std::string>> belongings;  // attempts, log lines, results, checkpoints
  uint32_t attempts = 0;
  uint32_t log_records = 0;
  bool checkpoint = false;
  bool has_output = false;
  flows::JournalRepair::Journal journal;

  State state() const { return record ? static_cast<State>(record->state()) : State::kAvailable; }
  // Says where it belongs, and drops a change that its record does not speak of.
  void PlaceBy(std::shared_ptr<const TaskBlock> its_block) {
    block = std::move(its_block);
    const TaskBlock::Entry& entry = block->lane_of(id.slot());
    lane = entry.lane_key();
    group = entry.group;
    type = entry.type;
    if (!record || record->revision() == 0) changed = nullptr;
    if (!record) return;
    type = TypeId(record->type_id());
    const QueueId queue(record->queue_id());
    lane = record->fifo() ? LaneKey::Fifo(queue, record->lane_name())
                          : LaneKey{queue, type, static_cast<uint8_t>(record->priority()), false, record->lane_name()};
    if (changed != nullptr) group = changed->record.group();
  }
};

// The rebuilt checkpoint has no young keys, so every timer must go to the store.
CoreOptions WithoutYoungKeys(CoreOptions options) {
  options.young_bytes = 0;
  return options;
}

class Rebuilder {
 public:
  Rebuilder(const CoreOptions& options, const StoreReader& from, Time wall, Store* to, RebuildListener* listener)
      : from_(from),
        wall_(wall),
        to_(*to),
        listener_(*listener),
        known_(options, from),
        new_(WithoutYoungKeys(options), *to) {}

  absl::StatusOr<RebuildReport> Run() {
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

 private:
  void Saved(TaskId task, QueueId queue, State state, std::string_view note) {
    ++report_.saved;
    listener_.OnSaved({task, new_.state.FindQueue(queue)->name, state, note});
  }
  void Lost(TaskId task, std::string_view why, bool whole_block = false) {
    if (!lost_.insert(task).second) return;
    ++report_.lost;
    listener_.OnLost({task, whole_block, why});
  }
  // A token that was given out, and a time that had come.
  void See(uint64_t token, Time time) {
    epoch_seen_ = std::max(epoch_seen_, token >> 40);
    time_seen_ = std::max(time_seen_, time);
  }

  // Finished tasks outlive their block. New IDs, and the backfill of stored bytes, must take them into account.
  void NoteUsed(BlockId block) { new_.state.next().block = std::max(new_.state.next().block, block.value() + 1); }

  // --- what is known ---

  absl::Status LoadNames() {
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
  void RecoverKnown() {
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

  absl::Status LoadHistory() {
    return copier_.Each(Family::kHistory, "", "", [&](std::string_view key, std::string_view value) -> absl::Status {
      Decoder decoder(key.substr(1));
      HistoryAddress address;
      address.bucket = decoder.Big32();
      address.sequence = decoder.Big64();
      report_.applied.sequence = std::max(report_.applied.sequence, address.sequence);
      new_.commit.Put(Family::kHistory, key, value);
      ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
      return VisitHistory(body, [&](const FinishedTask& finished) {
        ++report_.finished;
        See(finished.token.value(), finished.end_time);
        ++completed_[finished.queue];
        NoteUsed(BlockId(finished.task.block()));
        BlockHistory& block = history_[BlockId(finished.task.block())];
        block.finished.insert(finished.task.slot());
        if (block.addresses.empty() || !(block.addresses.back() == address)) block.addresses.push_back(address);
        return true;
      });
    });
  }

  // Finished tasks whose record is lost: the index tells how they ended.
  absl::Status LoadDone() {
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

  absl::Status FindBlocks() {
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

  using Block = std::shared_ptr<const TaskBlock>;
  absl::Status ForEachBlock(absl::FunctionRef<absl::Status(const Block& block, bool compacted)> visit) {
    for (const auto& [id, compacted] : blocks_) {
      ASSIGN_OR_RETURN(const Block block, known_.blocks.Load(id, compacted));
      RETURN_IF_ERROR(visit(block, compacted));
    }
    return absl::OkStatus();
  }

  // The broker removes the history of a missing queue, so a queue whose record was lost must return. A queue may also
  // be missing because it is being deleted, or was deleted before format 6, which introduced salts.
  absl::Status KeepQueuesOfHistory() {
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

  QueueState* RecoverQueue(QueueId id, const std::string& name) {
    const bool known = !name.empty() && new_.state.FindQueue(name) == nullptr;
    QueueState* queue = new_.state.AddQueue(id, known ? name : fmt::format("recovered-{}", id.value()));
    queue->settings = new_.options.queue_defaults;
    queue->create_time = wall_;
    queue->kept_input = true;  // nobody knows
    PutQueueRecord(new_, *queue);
    return queue;
  }

  // --- tasks ---

  // Takes one task after the other of [begin, end) of kTasks.
  absl::Status EachTask(const std::string& begin, const std::string& end, absl::FunctionRef<void(Facts facts)> visit) {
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
        facts.changed = std::make_shared<const ChangedTask>(std::move(spec));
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
  bool IsFinished(TaskId task) {
    const BlockId block(task.block());
    const BlockState* state = known_.state.FindBlock(block);
    if (state != nullptr && state->is_finished(task.slot())) return true;
    const auto history = history_.find(block);
    return history != history_.end() && history->second.finished.contains(task.slot());
  }

  // Its lane was purged, and the task was not cleared away yet. (A lane that is gone otherwise had no task left, so the
  // task's record is lost.) A task that runs needs no lane.
  bool WasPurged(TaskId task, LaneId lane) {
    const auto& purged = known_.state.purged_lanes();
    return std::any_of(purged.begin(), purged.end(), [&](const auto& gone) { return gone.lane == lane; }) &&
           known_.state.FindLease(task) == nullptr;
  }

  // A queue or type whose record is lost: its tasks know its name.
  void NeedNames(const Facts& task) {
    CoreState& state = new_.state;
    const bool has_type = !state.TypeName(task.type).empty();
    if (has_type && state.FindQueue(task.lane.queue) != nullptr) return;
    v1::TaskSpec spec;
    if (!spec.ParseFromArray(task.spec().data(), static_cast<int>(task.spec().size()))) spec.Clear();
    if (state.FindQueue(task.lane.queue) == nullptr) RecoverQueue(task.lane.queue, spec.queue());
    if (has_type) return;
    const TypeId type = RegisteredType(task.type);
    records::TypeRecord record;
    record.set_name(flows::TypeOf(spec));
    *record.mutable_labels() = spec.worker_labels();
    if (spec.has_workflow()) {
      SetLabels(flows::kGraphLabel, record.mutable_labels());
    } else if (task.record && !task.record->release().empty()) {
      SetLabels(releases::StartedLabels("", task.record->release()), record.mutable_labels());
    } else if (task.record && task.record->has_steps() &&
               type != RegisteredType(task.block->lane_of(task.id.slot()).type)) {
      SetLabels(flows::kStepsLabel, record.mutable_labels());
    }
    const std::string labels = LabelText(record.labels());
    if (record.name().empty() || !state.FindType(record.name(), labels).empty()) {
      record.set_name(fmt::format("recovered-{}", type.value()));
    }
    state.AddType(type, record.name(), labels);
    new_.Put(Family::kMeta, keys_.Type(type), record);
  }

  // A key's lane has one number; blocks of an earlier life of it may name another. The old state's counts, otherwise
  // the newest.
  absl::Status ChooseLanes(const TaskBlock& block) {
    for (const TaskBlock::Entry& entry : block.entries()) {
      const LaneKey key = entry.lane_key();
      LaneId& chosen = lane_numbers_[key];
      const Lane* known = known_.state.FindLane(key);
      chosen = known != nullptr ? known->id : std::max(chosen, entry.lane);
      new_.state.next().lane = std::max(new_.state.next().lane, entry.lane.value() + 1);
    }
    return absl::OkStatus();
  }
  Lane* LaneOf(const LaneKey& key, uint64_t group) {
    if (Lane* lane = new_.state.FindLane(key)) return lane;
    LaneId& number = lane_numbers_[key];
    if (const Lane* known = known_.state.FindLane(key); number.empty() && known != nullptr) number = known->id;
    if (number.empty()) number = LaneId(new_.state.next().lane++);
    return new_.state.RestoreLane(number, key, group);
  }

  // Whether a task of a FIFO key that has had its turn has the key: until it is done, no other of the key runs. Where
  // the old state is lost, the first such task.
  void HoldKey(Lane* lane, TaskId task, Time due) {
    if (!lane->key.fifo) return;
    const Lane* known = known_.state.FindLane(lane->key);
    if (known == nullptr) {
      const bool holds = due != kNever || lane->queue->settings.dead_blocks_key;
      if (holds && lane->hold() == nullptr) new_.state.PutHold(lane, KeyHold{task, due});
      return;
    }
    const KeyHold* held = known->FindHold(task);
    if (held == nullptr) return;
    // The old state may be from before the task died.
    const bool was_dead = held->due == kNever && known_.state.FindLeaseIn(lane->key.queue, task) == nullptr;
    if (due == kNever && !was_dead && !lane->queue->settings.dead_blocks_key) return;
    new_.state.PutHold(lane, KeyHold{task, due});
    // Tasks are restored by id, which is not always their delivery order.
    for (const KeyHold& old : known->CopyHolds()) {
      if (lane->FindHold(old.task) == nullptr) continue;
      const KeyHold restored = *lane->FindHold(old.task);
      new_.state.RemoveHold(lane, restored.task);
      new_.state.PutHold(lane, restored);
    }
  }
  bool HadSeveralHolders(const LaneKey& key) {
    const Lane* known = known_.state.FindLane(key);
    return known != nullptr && known->has_several_holds();
  }

  // With all that belongs to it.
  void SaveRecord(const Facts& facts) {
    if (facts.has_output) facts.record->set_has_output(true);
    if (facts.record->has_output()) streams_.push_back(facts.id);
    if (facts.record->ending()) facts.record->clear_stop();
    if (facts.record->has_stop()) new_.state.Count(new_.state.FindQueue(facts.lane.queue), Counter::kStopped, 1);
    new_.Put(Family::kTasks, keys_.TaskRecord(facts.id), *facts.record);
    if (!IsFinal(facts.state())) releases::Count(new_, *facts.record, releases::Change::kAdd);
    for (const auto& [key, value] : facts.belongings) new_.commit.Put(Family::kTasks, key, value);
    const bool ended = facts.state() == State::kCompleted || facts.state() == State::kCancelled;
    if (facts.changed != nullptr && !ended) new_.Put(Family::kTasks, keys_.Spec(facts.id), facts.changed->record);
    if (!ended) deduplication_.NoteRecord(facts.id);
    if (ended ? facts.record->has_files() : facts.extras().has_files) {
      files_.NoteInputs(facts.id, ended ? std::string_view(facts.record->input()) : facts.spec());
    }
    for (const uint32_t source : facts.record->blocked_queue_ids()) {
      const LaneKey key = LaneKey::Fifo(QueueId(source), facts.record->lane_name());
      const Lane* known = known_.state.FindLane(key);
      if (known == nullptr || known->FindHold(facts.id) == nullptr || source == facts.record->queue_id()) continue;
      if (new_.state.FindQueue(key.queue) != nullptr) HoldKey(LaneOf(key, known->group), facts.id, kNever);
    }
  }
  void SaveFinal(const Facts& facts) {
    const records::TaskRecord& record = *facts.record;
    SaveRecord(facts);
    const QueueId queue(record.queue_id());
    new_.commit.Put(Family::kIndex, keys_.Done(queue, facts.state(), record.end_time(), facts.id), "");
    new_.commit.Put(Family::kIndex, keys_.Retention(record.forget_time(), facts.id), "");
  }

  // For a task that has none.
  static records::TaskRecord MakeRecord(const TaskBlock& block, uint32_t slot, State state) {
    const TaskBlock::Entry& entry = block.lane_of(slot);
    records::TaskRecord record;
    record.set_state(static_cast<uint32_t>(state));
    record.set_queue_id(entry.queue.value());
    record.set_type_id(entry.type.value());
    record.set_priority(entry.priority);
    record.set_lane_name(entry.name);
    record.set_fifo(entry.fifo);
    record.set_create_time(block.create_time());
    record.set_run_time(block.create_time());
    return record;
  }

  // --- blocks ---

  // What becomes of a slot: its task is over, stands on its own, or waits with its neighbours as its block says.
  enum class Fate : uint8_t { kOver, kAlone, kInRun };

  Fate SaveDead(const Facts& facts, std::string_view note) {
    journals_.Keep(facts, facts.journal, &note);
    SaveFinal(facts);
    new_.state.Count(new_.state.FindQueue(facts.lane.queue), Counter::kDead, 1);
    HoldKey(LaneOf(facts.lane, facts.group), facts.id, kNever);
    Saved(facts.id, facts.lane.queue, State::kDead, note);
    return Fate::kAlone;
  }

  // A workflow is requeued instead, because it must end its children.
  bool HasUsedItsOnlyStart(const Lease& lease, const Facts& facts) {
    if (!lease.started || (facts.record ? facts.record->has_journal() : !facts.belongings.empty())) return false;
    return facts.extras().retry.On(new_.state.FindQueue(facts.lane.queue)->settings.retry_policy).max_attempts == 1;
  }

  Fate SaveInterrupted(const Lease& lease, const Facts& facts) {
    records::TaskRecord& record = *facts.record;
    quarantine::EndIsolation(&record);
    record.clear_slot();
    record.set_state(static_cast<uint32_t>(State::kDead));
    record.set_dead_reason(static_cast<uint32_t>(DeadReason::kAttemptsUsedUp));
    record.set_attempt(lease.attempt);
    record.set_end_time(time_seen_);
    record.set_forget_time(time_seen_ + new_.state.FindQueue(facts.lane.queue)->settings.dead_retention);
    return SaveDead(facts, "it was running, and max_attempts is 1");
  }

  // `expiry`: when the first task of its block dies of waiting.
  Fate RebuildSlot(const Block& its_block, Facts facts, Time* expiry) {
    const TaskBlock& block = *its_block;
    const TaskId task = facts.id;
    const uint32_t slot = task.slot();
    const TaskBlock::Entry& entry = block.lane_of(slot);
    const bool had_record = facts.record != nullptr;
    if (IsFinal(facts.state()) && facts.state() != State::kDead) {
      ++report_.finished;
      SaveFinal(facts);
      return Fate::kOver;
    }
    if (block.dropped(slot)) return Fate::kOver;
    std::string_view note;
    if (had_record && facts.record->revision() != 0 && facts.changed == nullptr) {
      facts.record->set_revision(0);
      note = "its updates were lost; it was restored as originally enqueued";
    }
    facts.PlaceBy(its_block);
    if (facts.state() == State::kDead) {
      NeedNames(facts);
      return SaveDead(facts, note);
    }
    if (IsFinished(task)) return Fate::kOver;
    if (const auto done = done_.find(task); done != done_.end()) {
      const auto [state, end] = done->second;
      if (state != State::kDead) return Fate::kOver;
      NeedNames(facts);
      facts.record = std::make_unique<records::TaskRecord>(MakeRecord(block, slot, State::kDead));
      facts.record->set_end_time(end);
      facts.record->set_dead_reason(static_cast<uint32_t>(DeadReason::kAttemptsUsedUp));
      facts.record->set_attempt(facts.attempts);
      facts.record->set_attempt_records(facts.attempts);
      facts.record->set_log_records(facts.log_records);
      facts.record->set_forget_time(end + new_.state.FindQueue(entry.queue)->settings.dead_retention);
      facts.record->set_has_checkpoint(facts.checkpoint);
      return SaveDead(facts, "its record was corrupt; the failure reason is unknown");
    }
    // Without the young keys, a task that ran during the purge and returned has lost the record that says so.
    const LaneId last_lane = had_record ? LaneId(facts.record->lane_id()) : entry.lane;
    if (report_.state_known && WasPurged(task, last_lane)) return Fate::kOver;

    NeedNames(facts);
    if (had_record && !facts.record->release().empty()) {
      // The type has another release if a dead task has restored it, or if a move was lost.
      const uint32_t bits = facts.type.value() - RegisteredType(facts.type).value();
      facts.record->set_type_id(bits | releases::PinnedType(new_, facts.type, facts.record->release()).value());
      facts.PlaceBy(its_block);
    }
    if (const Lease* lease = known_.state.FindLease(task); lease != nullptr && HasUsedItsOnlyStart(*lease, facts)) {
      if (!had_record) facts.record = std::make_unique<records::TaskRecord>(MakeRecord(block, slot, State::kDead));
      return SaveInterrupted(*lease, facts);
    }
    Lane* lane = LaneOf(facts.lane, facts.group);
    deduplication_.NoteTask(facts);
    const records::TaskRecord* record = had_record ? &*facts.record : nullptr;
    *expiry = std::min(*expiry, Lifecycle::DeadlineOf(facts.extras(), block.create_time(), record).time);
    // The old state may be from before the task was suspended.
    const bool suspended = had_record && facts.record->run_time() == flows::kIndefinite;
    const bool running = !suspended && known_.state.FindLease(task) != nullptr;
    if (running && note.empty()) note = "it was running and has been requeued";
    if (!had_record && !facts.belongings.empty()) note = "its record was corrupt; it restarts from the first attempt";
    const Time run_time = block.extras(slot).run_time;
    if (!had_record &&
        (lane->id != entry.lane || (running && entry.fifo && (run_time != 0 || HadSeveralHolders(lane->key))) ||
         journals_.NeedsRecord(task, facts.journal))) {
      // The block names a lane that is no more, or the task has its key although others came before it: a record says
      // where it waits.
      facts.record = std::make_unique<records::TaskRecord>(
          MakeRecord(block, slot, run_time > time_seen_ ? State::kRetryable : State::kAvailable));
      facts.record->set_run_time(std::max(run_time, block.create_time()));
      facts.belongings.clear();
    } else if (had_record && running) {
      facts.record->set_state(static_cast<uint32_t>(State::kAvailable));
      facts.record->set_handed_out(true);
    }
    journals_.Keep(facts, std::move(facts.journal), &note);
    new_.state.CountBytes(lane->queue, task, static_cast<int64_t>(facts.waiting_bytes()));
    if (!facts.record) {
      if (facts.extras().has_files) files_.NoteInputs(task, facts.spec());
      Saved(task, entry.queue, run_time != 0 ? State::kScheduled : State::kAvailable, note);
      return Fate::kInRun;
    }
    facts.record->set_lane_id(lane->id.value());
    SaveRecord(facts);
    const TimerKind kind = facts.state() == State::kRetryable   ? TimerKind::kRetryable
                           : facts.state() == State::kScheduled ? TimerKind::kPostponed
                           : facts.blocked()                    ? TimerKind::kBlocked
                                                                : TimerKind::kReturned;
    timers_.Add(lane, facts.record->run_time(), task, 1, kind);
    // A signal or a predecessor gives a task a record before its turn.
    const bool before_turn =
        (facts.record->has_journal() || facts.record->predecessor_id() != 0) && !Lifecycle::WasHandedOut(*facts.record);
    if ((had_record && !before_turn) || running || facts.record->has_steps()) {
      HoldKey(lane, task, facts.record->run_time());
    }
    Saved(task, facts.lane.queue, facts.state(), note);
    return Fate::kAlone;
  }

  absl::Status RebuildBlock(const Block& its_block, bool compacted) {
    const TaskBlock& block = *its_block;
    const BlockId id = block.id();
    See(0, block.create_time());
    std::map<TaskId, Facts> tasks;
    const std::string begin = TaskPrefix(id), end = TaskPrefix(BlockId(id.value() + 1));
    RETURN_IF_ERROR(EachTask(begin, end, [&](Facts facts) { tasks[facts.id] = std::move(facts); }));
    Time expiry = kNever;
    BlockState* state = compacted ? new_.state.TouchBlock(id, block.slot_count()) : nullptr;
    for (uint32_t slot = 0; slot < block.slot_count(); ++slot) {
      const TaskId task(keys_.partition(), id.value(), slot);
      Facts& facts = tasks[task];
      facts.id = task;
      const Fate fate = RebuildSlot(its_block, std::move(facts), &expiry);
      if (fate == Fate::kInRun) continue;
      state = new_.state.TouchBlock(id, block.slot_count());
      new_.state.MarkGone(state, slot);
      if (fate == Fate::kOver) new_.state.End(task, {false, true, 0}, state, 0);
      RETURN_IF_ERROR(copier_.FlushIfFull());
    }
    if (state != nullptr && state->alive == 0) {
      new_.state.RemoveBlock(state);  // nobody needs it any more
      return absl::OkStatus();
    }
    const std::string key = compacted ? keys_.CompactedBlock(id) : keys_.Block(id);
    new_.PutBody(compacted ? Family::kTasks : Family::kBlocks, key, block.body());
    if (expiry != kNever) new_.commit.Put(Family::kIndex, keys_.Expiry(expiry, id), "");
    if (state != nullptr) {
      state->compacted = compacted;
      // The living block has its addresses from now on.
      if (auto history = history_.extract(id)) state->finishes = AddressList(history.mapped().addresses);
    }
    RestoreRuns(block, state);
    // What the state notes for a delta is of no use here.
    new_.state.ClearChanges();
    return absl::OkStatus();
  }

  // Tasks that wait as their block says: those of a time together, the others by their lanes.
  void RestoreRuns(const TaskBlock& block, const BlockState* state) {
    const auto waits = [state](uint32_t slot) { return state == nullptr || !state->is_gone(slot); };
    uint32_t count = 0;
    for (uint32_t slot = 0; slot < block.slot_count(); slot += count) {
      count = 1;
      const Time due = block.extras(slot).run_time;
      if (due == 0 || !waits(slot)) continue;
      const TaskBlock::Entry& entry = block.lane_of(slot);
      while (slot + count < block.slot_count() && waits(slot + count) &&
             block.entry_of(slot + count) == block.entry_of(slot) && block.extras(slot + count).run_time == due) {
        ++count;
      }
      timers_.Add(LaneOf(entry.lane_key(), entry.group), due, TaskId(keys_.partition(), block.id().value(), slot),
                  count, TimerKind::kScheduled);
    }
    for (uint32_t index = 0; index < block.entries().size(); ++index) {
      const TaskBlock::Entry& entry = block.entries()[index];
      const auto slots = block.FreshSlots(index);
      count = static_cast<uint32_t>(std::count_if(slots.begin(), slots.end(), waits));
      if (count == 0) continue;
      Lane* lane = LaneOf(entry.lane_key(), entry.group);
      const uint32_t kind = entry.fifo ? FreshRun::Kind(entry.type, entry.priority) : 0;
      new_.state.AppendRun(lane, {block.id(), block.create_time(), static_cast<uint16_t>(index), 0, kind}, count);
      new_.state.Count(lane->queue, Counter::kAvailable, count);
      if (lane->runs.ShouldSpill()) {
        const std::string key = keys_.Segment(lane->id, lane->runs.segment_end());
        new_.PutBody(Family::kIndex, key, EncodeRuns(new_.state.SpillBack(lane), entry.fifo));
      }
    }
  }

  // The first key of kTasks that belongs to a block.
  std::string TaskPrefix(BlockId block) const {
    std::string key = keys_.TaskRecord(TaskId(keys_.partition(), block.value(), 0));
    key.pop_back();
    return key;
  }

  // Records of tasks whose block is gone: they are finished, or their payload is lost.
  absl::Status SaveWithoutBlock() {
    return EachTask("", "", [&](const Facts& facts) {
      if (blocks_.contains(BlockId(facts.id.block())) || !facts.record) return;  // saved, or nothing but remains
      NoteUsed(BlockId(facts.id.block()));
      if (!IsFinal(facts.state()) || facts.state() == State::kDead) {
        return Lost(facts.id, "its payload is lost; according to its record, it was waiting, running or dead");
      }
      ++report_.finished;
      SaveFinal(facts);
    });
  }

  // --- keys ---

  // The records of deleted blocks stay until the last retained result is gone.
  absl::Status SaveProducers() {
    return copier_.EachOf(Family::kIndex, 'P', [&](std::string_view key, std::string_view value) {
      new_.commit.Put(Family::kIndex, key, value);
      const BlockId block(Decoder(key.substr(2)).Big64());
      if (blocks_.contains(block)) return absl::OkStatus();
      uint32_t last = 0;
      if (const auto history = history_.find(block); history != history_.end()) {
        for (const HistoryAddress& address : history->second.addresses) last = std::max(last, address.bucket);
      }
      new_.forgotten[last].emplace_back(key);
      return absl::OkStatus();
    });
  }

  // What is forgotten when its time has passed; among it where the history of blocks stands that are gone.
  absl::Status SaveLists() {
    for (const auto& [id, block] : history_) {
      uint32_t last = 0;
      for (const HistoryAddress& address : block.addresses) last = std::max(last, address.bucket);
      const std::string key = keys_.Finishes(id);
      new_.PutBody(Family::kIndex, key, AddressList(block.addresses).body());
      new_.forgotten[last].push_back(key);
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

  // --- what is lost ---

  bool IsKnown(TaskId task) {
    const BlockId block(task.block());
    return blocks_.contains(block) || IsFinished(task) || done_.contains(task) ||
           known_.commit.Get(Family::kTasks, keys_.TaskRecord(task)).ok() ||
           from_.Get(Family::kIndex, keys_.Finishes(block)).ok();
  }

  // A lane may still name blocks of which every task left out of turn: such a one is gone rightly. So it counts how
  // many tasks the lane should have.
  absl::Status FindLostOf(const Lane& lane) {
    std::vector<FreshRun> runs;
    const auto add = [&](const FreshRun& run) { runs.push_back(run); };
    lane.runs.VisitFirst(add);
    for (uint64_t segment = lane.runs.segment_begin(); segment < lane.runs.segment_end(); ++segment) {
      const auto stored = ReadSegment(from_, keys_, lane.id, segment, lane.key.fifo);
      if (stored.ok()) runs.insert(runs.end(), stored->begin(), stored->end());
      // Otherwise its blocks were found where they are stored.
    }
    lane.runs.VisitBack(add);
    std::vector<BlockId> missing;
    uint64_t found = 0;
    for (const FreshRun& run : runs) {
      const BlockState* state = known_.state.FindBlock(run.block);
      const auto stored = blocks_.find(run.block);
      if (stored == blocks_.end()) {
        if (state == nullptr) missing.push_back(run.block);  // otherwise its tasks are named one by one
        continue;
      }
      ASSIGN_OR_RETURN(const auto block, known_.blocks.Load(run.block, stored->second));
      const auto slots = block->FreshSlots(run.entry);
      for (size_t i = run.position; i < slots.size(); ++i) found += state == nullptr || !state->is_gone(slots[i]);
    }
    if (found >= lane.fresh_count) return absl::OkStatus();
    for (const BlockId block : missing) {
      Lost(TaskId(keys_.partition(), block.value(), 0), "a lost block", /*whole_block=*/true);
    }
    return absl::OkStatus();
  }

  // Whoever still names tasks of blocks that are not there any more.
  absl::Status FindLost() {
    const auto look = [this](TaskId task, std::string_view why = "its block is lost") {
      if (!IsKnown(task)) Lost(task, why);
    };
    for (const auto& [id, state] : known_.state.blocks()) {
      for (uint32_t slot = 0; slot < state->total; ++slot) look(TaskId(keys_.partition(), id.value(), slot));
    }
    known_.state.ForEachLease([&](const Lease& lease) { look(lease.task, "its block is lost; it was running"); });
    for (const auto& [id, lane] : known_.state.lanes()) RETURN_IF_ERROR(FindLostOf(*lane));
    // With the old state they are finished and forgotten, or named.
    if (!report_.state_known) std::for_each(deduplication_.enqueued().begin(), deduplication_.enqueued().end(), look);
    return copier_.EachOf(Family::kIndex, 'T', [&](std::string_view key, std::string_view value) {
      const LaneId lane(Decoder(key.substr(2)).Big32());
      TimerRun run;
      const auto body = OpenValue(key, value);
      if (!body.ok() || !DecodeTimer(*body, &run.count, &run.kind)) return absl::OkStatus();
      for (uint32_t i = 0; i < run.count; ++i) {
        const TaskId task(ParseTimerKey(key).task.value() + i);
        if (!WasPurged(task, lane)) look(task);
      }
      return absl::OkStatus();
    });
  }

  // --- the end ---

  absl::Status SaveState() {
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

  const StoreReader& from_;
  const Time wall_;
  Store& to_;
  RebuildListener& listener_;
  CoreContext known_;  // the old state, as far as it is known
  CoreContext new_;
  const Keys& keys_ = new_.keys;
  RecordCopier copier_{known_, new_, to_};
  DeduplicationRepair deduplication_{copier_};
  files::FileRepair files_{copier_};
  Timers timers_{new_};
  flows::JournalRepair journals_{known_, new_};
  RebuildReport report_;

  std::map<BlockId, bool> blocks_;         // that are stored; true: compacted
  std::map<QueueId, uint64_t> completed_;  // tasks in the history
  std::map<BlockId, BlockHistory> history_;
  std::map<TaskId, std::pair<State, Time>> done_;
  std::map<LaneKey, LaneId> lane_numbers_;
  std::set<TaskId> lost_;
  std::vector<TaskId> streams_;  // saved tasks that have one
  uint64_t epoch_seen_ = 0;
  Time time_seen_ = 0;
};

}  // namespace

absl::StatusOr<RebuildReport> RebuildStore(const CoreOptions& options, const StoreReader& from, Time wall, Store* to,
                                           RebuildListener* listener) {
  return Rebuilder(options, from, wall, to, listener).Run();
}

}  // namespace penstock::broker

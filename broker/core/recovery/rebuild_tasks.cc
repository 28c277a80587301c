// Restores each task, with its block, lane and FIFO key.

#include "broker/core/quarantine/suspicion.h"
#include "broker/core/recovery/rebuilder.h"
#include "broker/core/releases/counts.h"
#include "broker/core/releases/types.h"
#include "broker/core/state/state_codec.h"
#include "broker/core/tasks/changed_spec.h"
#include "broker/model/labels.h"
#include "broker/model/release.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::recovery {

// A queue or type whose record is lost: its tasks know its name.
void Rebuilder::NeedNames(const Facts& task) {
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
absl::Status Rebuilder::ChooseLanes(const TaskBlock& block) {
  for (const TaskBlock::Entry& entry : block.entries()) {
    const LaneKey key = entry.lane_key();
    LaneId& chosen = lane_numbers_[key];
    const Lane* known = known_.state.FindLane(key);
    chosen = known != nullptr ? known->id : std::max(chosen, entry.lane);
    new_.state.next().lane = std::max(new_.state.next().lane, entry.lane.value() + 1);
  }
  return absl::OkStatus();
}

Lane* Rebuilder::LaneOf(const LaneKey& key, uint64_t group) {
  if (Lane* lane = new_.state.FindLane(key)) return lane;
  LaneId& number = lane_numbers_[key];
  if (const Lane* known = known_.state.FindLane(key); number.empty() && known != nullptr) number = known->id;
  if (number.empty()) number = LaneId(new_.state.next().lane++);
  return new_.state.RestoreLane(number, key, group);
}

// Whether a task of a FIFO key that has had its turn has the key: until it is done, no other of the key runs. Where
// the old state is lost, the first such task.
void Rebuilder::HoldKey(Lane* lane, TaskId task, Time due) {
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

bool Rebuilder::HadSeveralHolders(const LaneKey& key) {
  const Lane* known = known_.state.FindLane(key);
  return known != nullptr && known->has_several_holds();
}

// With all that belongs to it.
void Rebuilder::SaveRecord(const Facts& facts) {
  if (facts.has_output) facts.record->set_has_output(true);
  if (facts.record->has_output()) streams_.push_back(facts.id);
  if (facts.record->ending()) facts.record->clear_stop();
  if (facts.record->has_stop()) new_.state.Count(new_.state.FindQueue(facts.lane.queue), Counter::kStopped, 1);
  new_.Put(Family::kTasks, keys_.TaskRecord(facts.id), *facts.record);
  if (!IsFinal(facts.state())) releases::Count(new_, *facts.record, releases::Change::kAdd);
  for (const auto& [key, value] : facts.belongings) new_.commit.Put(Family::kTasks, key, value);
  const bool ended = facts.state() == State::kCompleted || facts.state() == State::kCancelled;
  if (facts.changed != nullptr && !ended) PutChangedSpec(new_, facts.id, facts.changed->record, /*replaces=*/false);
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

void Rebuilder::SaveFinal(const Facts& facts) {
  const records::TaskRecord& record = *facts.record;
  SaveRecord(facts);
  const QueueId queue(record.queue_id());
  new_.commit.Put(Family::kIndex, keys_.Done(queue, facts.state(), record.end_time(), facts.id), "");
  new_.commit.Put(Family::kIndex, keys_.Retention(record.forget_time(), facts.id), "");
}

// For a task that has none.
records::TaskRecord Rebuilder::MakeRecord(const TaskBlock& block, uint32_t slot, State state) {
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

Rebuilder::Fate Rebuilder::SaveDead(const Facts& facts, std::string_view note) {
  journals_.Keep(facts, facts.journal, &note);
  SaveFinal(facts);
  new_.state.Count(new_.state.FindQueue(facts.lane.queue), Counter::kDead, 1);
  HoldKey(LaneOf(facts.lane, facts.group), facts.id, kNever);
  Saved(facts.id, facts.lane.queue, State::kDead, note);
  return Fate::kAlone;
}

// A workflow is requeued instead, because it must end its children.
bool Rebuilder::HasUsedItsOnlyStart(const Lease& lease, const Facts& facts) {
  if (!lease.started || (facts.record ? facts.record->has_journal() : !facts.belongings.empty())) return false;
  return facts.extras().retry.On(new_.state.FindQueue(facts.lane.queue)->settings.retry_policy).max_attempts == 1;
}

Rebuilder::Fate Rebuilder::SaveInterrupted(const Lease& lease, const Facts& facts) {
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
Rebuilder::Fate Rebuilder::RebuildSlot(const Block& its_block, Facts facts, Time* expiry) {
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

absl::Status Rebuilder::RebuildBlock(const Block& its_block, bool compacted) {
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
    if (auto history = history_.extract(id)) state->finishes = std::move(history.mapped().addresses);
  }
  RestoreRuns(block, state);
  // What the state notes for a delta is of no use here.
  new_.state.ClearChanges();
  return absl::OkStatus();
}

// Tasks that wait as their block says: those of a time together, the others by their lanes.
void Rebuilder::RestoreRuns(const TaskBlock& block, const BlockState* state) {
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
    timers_.Add(LaneOf(entry.lane_key(), entry.group), due, TaskId(keys_.partition(), block.id().value(), slot), count,
                TimerKind::kScheduled);
  }
  for (uint32_t index = 0; index < block.entries().size(); ++index) {
    const TaskBlock::Entry& entry = block.entries()[index];
    const auto slots = block.FreshSlots(index);
    count = static_cast<uint32_t>(std::count_if(slots.begin(), slots.end(), waits));
    if (count == 0) continue;
    Lane* lane = LaneOf(entry.lane_key(), entry.group);
    const uint32_t kind = entry.fifo ? FreshRun::Kind(entry.type, entry.priority) : 0;
    new_.state.AppendRun(
        lane,
        {block.id(), block.create_time(), static_cast<uint16_t>(index), 0, kind, static_cast<uint16_t>(slots.size())},
        count);
    new_.state.Count(lane->queue, Counter::kAvailable, count);
    if (lane->runs.ShouldSpill()) {
      const std::string key = keys_.Segment(lane->id, lane->runs.segment_end());
      new_.PutBody(Family::kIndex, key, EncodeRuns(new_.state.SpillBack(lane), entry.fifo));
    }
  }
}

// Records of tasks whose block is gone: they are finished, or their payload is lost.
absl::Status Rebuilder::SaveWithoutBlock() {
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

}  // namespace penstock::broker::recovery

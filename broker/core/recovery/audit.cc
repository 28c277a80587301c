#include "broker/core/recovery/audit.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <string_view>
#include <utility>

#include "absl/algorithm/container.h"
#include "broker/core/files/recovery.h"
#include "broker/core/lookup/backfill.h"
#include "broker/core/lookup/key_index.h"
#include "broker/core/output/recovery.h"
#include "broker/core/recovery/audit_reader.h"
#include "broker/core/recovery/feature_audit.h"
#include "broker/core/recovery/journal_audit.h"
#include "broker/core/recovery/key_index_audit.h"
#include "broker/core/releases/counts.h"
#include "broker/core/state/checkpoint.h"
#include "broker/core/state/clock_note.h"
#include "broker/core/state/core_context.h"
#include "broker/core/state/lane_head.h"
#include "broker/core/state/state_codec.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/timers.h"
#include "broker/core/usage/recount.h"
#include "broker/model/release.h"
#include "broker/storage/envelope.h"
#include "broker/storage/task_block.h"
#include "broker/storage/task_records.h"
#include "common/coding.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Where a task was found.
struct Place {
  enum Kind : uint8_t { kLease, kLane, kTimers, kPurgedLane, kPurgedTimers, kDeadSet, kFinished };
  Kind kind = kLease;
  uint32_t lane = 0;

  std::string ToString() const {
    static constexpr std::string_view kTexts[] = {"a lease",
                                                  "lane {}",
                                                  "timers of lane {}",
                                                  "purged lane {}",
                                                  "timers of purged lane {}",
                                                  "the dead set",
                                                  "the finished records"};
    return fmt::format(fmt::runtime(kTexts[kind]), lane);
  }
};

class Audit : public AuditReader {
 public:
  Audit(const StoreReader& store, CoreContext& context, AuditReport& report)
      : AuditReader(context, report), store_(store), context_(context), report_(report) {}

  void Run() {
    if (!Load()) return;
    ReadTasks();
    CountLeases();
    CountLanes();
    CountTimers();
    CountPurged();
    CountRecords();
    CountHistory();
    CountSlots();
    CheckIndexes();
    CheckKeyIndex();
    CheckExpiry();
    AuditFeatureRecords(*this);
    CheckWorkflows();
    output::AuditStreams(context_, records_, &report_);
    CheckFiles();
    CompareQueues();
    ComparePinned();
    CompareStoredBytes();
    report_.types = context_.state.type_count();
    report_.sessions = sessions_.size();
    report_.blocks = blocks_.size();
    report_.task_records = records_.size();
  }

 private:
  // The state as a recovery rebuilds it.
  bool Load() {
    const std::string applied_key = AppliedKey(context_.options.partition);
    const auto stored = context_.commit.Get(Family::kMeta, applied_key);
    if (absl::IsNotFound(stored.status()) && IsEmpty()) return false;  // a start that did not come to its first commit
    const auto applied = stored.ok() ? DecodeApplied(applied_key, *stored) : stored.status();
    Need(applied.status(), "the record of the last commit");
    if (!applied.ok()) return false;
    report_.applied = *applied;
    const auto clock = ReadClockNote(store_, context_.options.partition);
    Need(clock.status(), "the clock record");
    report_.wall_time = applied->time_micros + clock.value_or(ClockNote()).offset;
    Each(Family::kMeta, 't',
         [&](std::string_view key, std::string_view value) { Need(RestoreType(key, value, &context_.state), "type"); });
    Each(Family::kMeta, 'q', [&](std::string_view key, std::string_view value) {
      Need(RestoreQueue(key, value, &context_.state), "queue");
    });
    Each(Family::kMeta, 'y', [&](std::string_view key, std::string_view value) {
      Need(releases::RestoreCount(key, value, &context_.state), "the count of a release");
    });
    Each(Family::kMeta, 's', [&](std::string_view key, std::string_view value) {
      const auto record = Read<records::SessionRecord>(key, value, "session");
      const SessionNumber number(Decoder(key.substr(2)).Big64());
      sessions_.insert(number);
      if (record && record->pull()) pollers_.insert(number);
    });
    const absl::Status status = Checkpointer(context_).Recover(store_, applied->sequence);
    Need(status, "recovery");
    return status.ok();
  }

  bool IsEmpty() {
    bool empty = true;
    for (int family = 0; family < kFamilyCount; ++family) {
      Need(context_.commit.Scan(static_cast<Family>(family), "", "",
                                [&](auto, auto) {
                                  empty = false;
                                  return false;
                                }),
           "scan");
    }
    return empty;
  }

  void AddBlock(BlockId id, std::string_view key, std::string_view value, bool compacted) {
    auto block = TaskBlock::Parse(std::string(Open(key, value, "block")));
    if (!block.ok() || (*block)->id() != id) return Problem("block {} cannot be read", id.value());
    if (!blocks_.emplace(id, *std::move(block)).second) Problem("block {} is stored twice", id.value());
    const BlockState* state = context_.state.FindBlock(id);
    if ((state != nullptr && state->compacted) != compacted) {
      Problem("block {} is stored {}compacted, but the state disagrees", id.value(), compacted ? "" : "un");
    }
  }

  void ReadTasks() {
    Scan(Family::kBlocks, "", "", "blocks", [&](std::string_view key, std::string_view value) {
      AddBlock(BlockId(Decoder(key.substr(1)).Big64()), key, value, false);
    });
    Scan(Family::kTasks, "", "", "tasks", [&](std::string_view key, std::string_view value) { ReadTask(key, value); });
  }
  void ReadTask(std::string_view key, std::string_view value) {
    stored_bytes_.AddRecord(key, value);
    Decoder decoder(key.substr(1));
    const TaskId task(decoder.Big64());
    switch (decoder.Byte()) {
      case 'R':
        if (auto record = Read<records::TaskRecord>(key, value, "record of " + task.ToString(), task)) {
          records_[task] = *std::move(record);
        }
        return;
      case 'B':
        return AddBlock(BlockId(task.block()), key, value, true);
      case 'S':
        if (auto spec = Read<records::SpecRecord>(key, value, "a task's updated spec", task)) {
          changed_[task] = std::make_unique<ChangedTask>(*std::move(spec));
        }
        return;
      case 'J':
        workflows_.journals.insert(task);
        return;
      case 'M':
        workflows_.parts.emplace(key);
        return;
      case 'A':
        Read<records::AttemptRecord>(key, value, "an attempt", task);
        break;
      case 'L':
        Read<records::LogRecord>(key, value, "log lines", task);
        break;
      case 'O':
        Read<records::ResultRecord>(key, value, "a result", task);
        break;
      case 'T':  // AuditStreams reads it
        break;
      case 'P':
        Read<records::CheckpointRecord>(key, value, "a checkpoint", task);
        checkpoints_.insert(task);
        break;
      default:
        return ProblemOf(task, "an unknown record belongs to task {}");
    }
    ++belongings_[task];
  }

  const records::TaskRecord* RecordOf(TaskId task) const {
    auto found = records_.find(task);
    return found == records_.end() ? nullptr : &found->second;
  }
  const ChangedTask* ChangeOf(TaskId task) const {
    auto found = changed_.find(task);
    return found == changed_.end() ? nullptr : found->second.get();
  }
  const SlotExtras& ExtrasOf(TaskId task, const TaskBlock& block) const {
    const ChangedTask* changed = ChangeOf(task);
    return changed != nullptr ? changed->extras : block.extras(task.slot());
  }
  // Its spec waits in the queue.
  void CountBytes(QueueId id, TaskId task, const TaskBlock& block) {
    const QueueState* queue = context_.state.FindQueue(id);
    if (queue == nullptr || !queue->counts_bytes_of(task)) return;
    const ChangedTask* changed = ChangeOf(task);
    bytes_[id] += changed != nullptr ? changed->record.spec().size() : block.spec(task.slot()).size();
  }
  // Notes where a task is; nothing may be in two places.
  void Put(TaskId task, Place::Kind kind, LaneId lane = LaneId()) {
    const Place place{kind, lane.value()};
    const auto [found, added] = places_.emplace(task, place);
    if (!added) ProblemOf(task, "task {} is in {} and in {}", found->second.ToString(), place.ToString());
  }

  void CountLeases() {
    std::set<FencingToken> tokens;
    context_.state.ForEachLease([&](const Lease& lease) {
      Put(lease.task, Place::kLease);
      ++counters_[lease.queue].running;
      if (!tokens.insert(lease.token).second) Problem("two leases have the same token");
      const std::string task = lease.task.ToString();
      if (!sessions_.contains(lease.session)) Problem("lease of a session that is not recorded: {}", task);
      if (lease.pulled != pollers_.contains(lease.session)) {
        Problem("lease of {} has {} deadline, but its session disagrees", task, lease.pulled ? "a" : "no");
      }
      if (lease.exceptional != (RecordOf(lease.task) != nullptr)) {
        Problem("lease of {} is {}exceptional, but its record disagrees", task, lease.exceptional ? "" : "not ");
      }
    });
  }

  // Returns how many tasks of the run wait. `lane`: null if it was purged.
  uint64_t CountRun(const FreshRun& run, LaneId id, const Lane* lane) {
    const auto found = blocks_.find(run.block);
    if (found == blocks_.end()) return 0;  // every task of it left out of turn
    const TaskBlock& block = *found->second;
    const BlockState* state = context_.state.FindBlock(run.block);
    const auto slots = block.FreshSlots(run.entry);
    uint64_t count = 0;
    for (size_t position = run.position; position < slots.size(); ++position) {
      const TaskId task(context_.options.partition, run.block.value(), slots[position]);
      if (state != nullptr && state->is_gone(task.slot())) continue;
      ++count;
      Put(task, lane != nullptr ? Place::kLane : Place::kPurgedLane, id);
      if (RecordOf(task) != nullptr) ProblemOf(task, "task {} is waiting in a lane but has a record");
      if (lane == nullptr) continue;
      CountBytes(lane->key.queue, task, block);
      if (block.lane_of(task.slot()).lane != id) {
        Problem("task {} is waiting in lane {}, but its block specifies another lane", task.ToString(), id.value());
      }
    }
    return count;
  }

  // A FIFO key is held by a task of its lane that runs, waits to run again, or is dead and blocks it.
  void CheckHold(const Lane& lane, const KeyHold& hold) {
    const auto problem = [&](std::string_view what) {
      ProblemOf(hold.task, "lane {1} is held by task {0}{2}", lane.id.value(), what);
    };
    if (const records::TaskRecord* moved = RecordOf(hold.task);
        moved != nullptr && moved->queue_id() != lane.key.queue.value() &&
        absl::c_linear_search(moved->blocked_queue_ids(), lane.key.queue.value())) {
      if (hold.due != kNever) problem(" with a due time, although it was dead-lettered");
      return;
    }
    if (const Lease* lease = context_.state.FindLease(hold.task)) {
      if (lease->lane() != lane.key) problem(", which is running in another lane");
      if (hold.due != kNever) problem(" with a due time, although it is running");
      return;
    }
    const records::TaskRecord* record = RecordOf(hold.task);
    if (record == nullptr) return problem(", which is not running and has no record");
    const auto state = static_cast<State>(record->state());
    if (state == State::kDead
            ? hold.due != kNever
            : IsFinal(state) || record->run_time() != hold.due || record->lane_id() != lane.id.value()) {
      problem(", whose record disagrees");
    }
  }

  void VisitSegments(LaneId lane, uint64_t segment, uint64_t end, bool fifo,
                     absl::FunctionRef<void(const FreshRun&)> visit) {
    for (; segment < end; ++segment) {
      const std::string key = context_.keys.Segment(lane, segment);
      const auto value = context_.commit.Get(Family::kIndex, key);
      if (!value.ok()) {
        Problem("segment {} of lane {} is missing", segment, lane.value());
        continue;
      }
      const auto runs = DecodeRuns(Open(key, *value, "segment"), fifo);
      Need(runs.status(), "segment");
      if (runs.ok()) std::for_each(runs->begin(), runs->end(), visit);
    }
  }

  void CountLanes() {
    for (const auto& [id, owned] : context_.state.lanes()) {
      const Lane& lane = *owned;
      if (lane.queue == nullptr) {
        Problem("lane {} has no queue", id.value());
        continue;
      }
      uint64_t fresh = 0;
      const auto count = [&](const FreshRun& run) { fresh += CountRun(run, lane.id, &lane); };
      lane.runs.VisitFirst(count);
      VisitSegments(id, lane.runs.segment_begin(), lane.runs.segment_end(), lane.key.fifo, count);
      lane.runs.VisitBack(count);
      for (const KeyHold& hold : lane.CopyHolds()) CheckHold(lane, hold);
      if (lane.hold_at(kKeyHoldersMax) != nullptr) Problem("lane {} has too many holders", id.value());
      if (fresh != lane.fresh_count) {
        Problem("lane {} counts {} fresh tasks but has {}", id.value(), lane.fresh_count, fresh);
      }
      counters_[lane.key.queue].available += fresh;
    }
  }

  void CountPurged() {
    for (const auto& purged : context_.state.purged_lanes()) {
      const auto count = [&](const FreshRun& run) { CountRun(run, purged.lane, nullptr); };
      std::for_each(purged.runs.begin(), purged.runs.end(), count);
      VisitSegments(purged.lane, purged.segment_begin, purged.segment_end, purged.fifo, count);
    }
  }

  // Returns whether the task is due. Its record and its timer agree.
  bool CountTimed(TaskId task, const Lane& lane, const TimerRun& run) {
    Put(task, Place::kTimers, lane.id);
    const records::TaskRecord* record = RecordOf(task);
    if (run.kind == TimerKind::kScheduled) {
      if (record != nullptr) ProblemOf(task, "scheduled task {} has a record");
    } else if (record == nullptr) {
      ProblemOf(task, "timed task {} has no record");
    } else {
      const State expected = run.kind == TimerKind::kRetryable   ? State::kRetryable
                             : run.kind == TimerKind::kPostponed ? State::kScheduled
                             : run.kind == TimerKind::kBlocked   ? State::kBlocked
                                                                 : State::kAvailable;
      if (record->state() != static_cast<uint32_t>(expected) || record->run_time() != run.position.due ||
          record->lane_id() != lane.id.value()) {
        ProblemOf(task, "the record of timed task {} disagrees with its timer");
      }
    }
    if (const auto block = blocks_.find(BlockId(task.block()));
        block != blocks_.end() && run.kind != TimerKind::kBlocked) {
      CountBytes(lane.key.queue, task, *block->second);
    }
    const bool due = run.position <= lane.due_cursor();
    ++CounterOf(counters_[lane.key.queue], due ? Counter::kAvailable : CounterOf(run.kind));
    return due;
  }

  void CountTimers() {
    struct Counts {
      uint64_t timed = 0, due = 0;
    };
    std::map<LaneId, Counts> counts;
    Each(Family::kIndex, 'T', [&](std::string_view key, std::string_view value) {
      const LaneId id(Decoder(key.substr(2)).Big32());
      const TimerKey timer = ParseTimerKey(key);
      TimerRun run{{timer.due, timer.task}, 1, TimerKind::kScheduled};
      if (!DecodeTimer(Open(key, value, "timer"), &run.count, &run.kind)) Problem("a timer is corrupt");
      ++report_.timers;
      const Lane* lane = context_.state.FindLane(id);
      const auto& purged = context_.state.purged_lanes();
      for (uint32_t i = 0; i < run.count; ++i) {
        const TaskId task(timer.task.value() + i);
        const BlockState* state = context_.state.FindBlock(BlockId(task.block()));
        // What left its run out of turn is cleared with its block.
        if (run.kind == TimerKind::kScheduled && state != nullptr && state->is_gone(task.slot())) continue;
        if (lane != nullptr) {
          ++counts[id].timed;
          counts[id].due += CountTimed(task, *lane, run);
        } else if (std::any_of(purged.begin(), purged.end(), [id](const auto& gone) { return gone.lane == id; })) {
          Put(task, Place::kPurgedTimers, id);
        } else {
          Problem("task {} has a timer in lane {}, which does not exist", task.ToString(), id.value());
        }
      }
    });
    for (const auto& [id, lane] : context_.state.lanes()) {
      const auto [timed, due] = counts[id];
      if (timed == lane->timed_count() && due == lane->timed_due()) continue;
      Problem("lane {} counts {} timed tasks, {} due, but has {}, {}", id.value(), lane->timed_count(),
              lane->timed_due(), timed, due);
    }
  }

  void CountRecords() {
    for (const char kind : {'D', 'R'}) {
      Each(Family::kIndex, kind, [&](std::string_view key, std::string_view) { finished_.emplace(key); });
    }
    for (const auto& [task, record] : records_) {
      const auto state = static_cast<State>(record.state());
      const QueueId queue(record.queue_id());
      if (!IsFinal(state)) {
        if (!places_.contains(task)) ProblemOf(task, "task {} has a record but is not in any lane");
        continue;
      }
      Put(task, state == State::kDead ? Place::kDeadSet : Place::kFinished);
      QueueCounters& counters = counters_[queue];
      if (state == State::kDead) ++counters.dead;
      if (state == State::kCompleted) ++counters.completed_total;
      if (state == State::kCancelled) ++counters.cancelled_total;
      if (finished_.erase(context_.keys.Done(queue, state, record.end_time(), task)) == 0) {
        ProblemOf(task, "finished task {} is not in its index");
      }
      if (finished_.erase(context_.keys.Retention(record.forget_time(), task)) == 0) {
        ProblemOf(task, "finished task {} is missing from the retention index");
      }
    }
    // A changed task has what it was changed to, as long as it has a payload.
    for (const auto& [task, record] : records_) {
      const auto state = static_cast<State>(record.state());
      const bool needs = record.revision() != 0 && state != State::kCompleted && state != State::kCancelled;
      if (needs == (ChangeOf(task) != nullptr)) continue;
      ProblemOf(task, "task {} {}",
                needs ? "was updated, but its updated spec is missing" : "was not updated, but has an updated spec");
    }
    for (const auto& [task, changed] : changed_) {
      if (RecordOf(task) == nullptr) ProblemOf(task, "task {} was updated but has no record");
    }
    for (const auto& [task, count] : belongings_) {
      if (RecordOf(task) == nullptr) ProblemOf(task, "{1} orphaned records of task {0}", count);
    }
    for (const auto& [task, record] : records_) {
      const bool stored = checkpoints_.contains(task);
      if (record.has_checkpoint() == stored) continue;
      ProblemOf(task, "a checkpoint of task {} is {}stored, but its record disagrees", stored ? "" : "not ");
    }
  }

  void CountHistory() {
    Scan(Family::kHistory, "", "", "history", [&](std::string_view key, std::string_view value) {
      ++report_.history_records;
      const std::string_view body = Open(key, value, "history");
      if (body.empty()) return;
      Need(VisitHistory(body,
                        [&](const FinishedTask& finished) {
                          CountFinished(finished.task, finished.queue);
                          // The janitor deletes the entries of a bucket before its history.
                          const bool retained =
                              EndOfBucket(Decoder(key.substr(1)).Big32()) > report_.applied.time_micros;
                          key_index_.Expect(lookup::EntriesOf(context_.keys, finished), retained);
                          stored_bytes_.AddFinished(key, finished);
                          return true;
                        }),
           "history");
    });
  }
  void CountFinished(TaskId task, QueueId queue) {
    ++counters_[queue].completed_total;
    const BlockId id(task.block());
    const BlockState* state = context_.state.FindBlock(id);
    if (blocks_.contains(id) && (state == nullptr || !state->is_finished(task.slot()))) {
      ProblemOf(task, "task {} is in the history, but its slot is not finished");
    }
  }

  // Every slot is finished, or its task is somewhere.
  void CountSlots() {
    for (const auto& [id, block] : blocks_) {
      const BlockState* state = context_.state.FindBlock(id);
      if (state != nullptr && state->total != block->slot_count()) {
        Problem("block {} has {} slots, but its state has {}", id.value(), block->slot_count(), state->total);
      }
      uint32_t alive = 0;
      for (uint32_t slot = 0; slot < block->slot_count(); ++slot) {
        const TaskId task(context_.options.partition, id.value(), slot);
        const auto found = places_.find(task);
        const Place* place = found == places_.end() ? nullptr : &found->second;
        const bool finished = place != nullptr && place->kind == Place::kFinished;
        if (state != nullptr && state->is_finished(slot)) {
          if (place != nullptr && !finished) ProblemOf(task, "finished task {} is in {}", place->ToString());
          continue;
        }
        ++alive;
        if (place == nullptr) ProblemOf(task, "task {} is lost");
        if (finished) ProblemOf(task, "task {} is finished, but its slot is not");
        if (block->dropped(slot)) ProblemOf(task, "the payload of task {} is missing");
      }
      if (state != nullptr && state->alive != alive) {
        Problem("block {} counts {} live tasks but has {}", id.value(), state->alive, alive);
      }
      if (alive == 0) Problem("block {} is finished and still stored", id.value());
    }
    for (const auto& [id, state] : context_.state.blocks()) {
      if (!blocks_.contains(id)) Problem("block {} is not stored", id.value());
    }
    for (const auto& [task, place] : places_) {
      if (place.kind == Place::kFinished || blocks_.contains(BlockId(task.block()))) continue;
      ProblemOf(task, "the block of task {} in {} is not stored", place.ToString());
    }
  }

  void CheckFormerHolder(TaskId task, std::string_view key) {
    const auto place = places_.find(task);
    if (place != places_.end() && place->second.kind != Place::kFinished) return;
    Problem("unique key {} refers to {}, which is neither unfinished nor dead", key, task.ToString());
  }

  // A unique key without a window belongs to a task that is not finished; perhaps only until that is handed out.
  void CheckHolder(TaskId task, std::string_view key) {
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

  void CheckKeyIndex() {
    Need(lookup::Backfill(context_).Restore(), "the progress of the key index");
    for (const auto& [task, place] : places_) {
      const auto block = blocks_.find(BlockId(task.block()));
      if (const records::TaskRecord* record = RecordOf(task)) {
        // Other checks report a missing spec.
        key_index_.Expect(lookup::ReadEntries(context_, task, *record).value_or(lookup::Entries()), true);
      } else if (block != blocks_.end() && task.slot() < block->second->slot_count()) {
        const QueueId queue = block->second->lane_of(task.slot()).queue;
        key_index_.Expect(lookup::EntriesOf(context_.keys, task, queue, block->second->spec(task.slot()), nullptr),
                          true);
      }
    }
    key_index_.Compare(*this);
  }

  void CheckIndexes() {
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

  // A task that waits and dies of it one day is known to the index, by that time or an earlier one.
  void CheckExpiry() {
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

  void CheckWorkflows() {
    for (const auto& [task, place] : places_) {
      const auto block = blocks_.find(BlockId(task.block()));
      if (place.kind == Place::kFinished || block == blocks_.end() || task.slot() >= block->second->slot_count())
        continue;
      const records::TaskRecord* record = RecordOf(task);
      if (record == nullptr) record = &records::TaskRecord::default_instance();
      const flows::ParentLink& parent = ExtrasOf(task, *block->second).parent;
      if (parent.task == 0 && !record->has_journal() && static_cast<State>(record->state()) != State::kBlocked)
        continue;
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

  void CheckFiles() {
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

  void CompareStoredBytes() {
    if (!report_.findings.empty()) return;  // any lost record would be reported a second time
    for (const auto& [id, block] : blocks_) stored_bytes_.AddBlock(*block);
    for (const std::string& difference : stored_bytes_.Compare(report_.applied.time_micros)) Problem("{}", difference);
  }

  void ComparePinned() {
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

  void CompareQueues() {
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

  const StoreReader& store_;
  CoreContext& context_;
  usage::Recount stored_bytes_{context_};
  std::set<SessionNumber> sessions_;
  std::set<SessionNumber> pollers_;
  std::map<BlockId, std::shared_ptr<const TaskBlock>> blocks_;
  std::map<TaskId, records::TaskRecord> records_;
  std::map<TaskId, std::unique_ptr<ChangedTask>> changed_;
  std::map<QueueId, uint64_t> bytes_;  // of TaskSpecs that wait
  std::map<TaskId, int> belongings_;   // attempts, log lines, results, checkpoints
  std::set<TaskId> checkpoints_;
  std::map<TaskId, Place> places_;
  std::set<std::string> finished_;  // what indexes say of finished tasks, and no record
  std::map<QueueId, QueueCounters> counters_;
  KeyIndexAudit key_index_;
  flows::WorkflowCensus workflows_;
  AuditReport& report_;
};

}  // namespace

AuditReport AuditStore(const CoreOptions& options, const StoreReader& store) {
  CoreContext context(options, store);
  AuditReport report;
  Audit(store, context, report).Run();
  return report;
}

}  // namespace penstock::broker

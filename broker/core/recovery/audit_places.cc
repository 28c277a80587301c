// Finds the place of each task, and checks that it has exactly one.

#include <algorithm>

#include "absl/algorithm/container.h"
#include "broker/core/history/addresses.h"
#include "broker/core/lookup/key_index.h"
#include "broker/core/recovery/store_audit.h"
#include "broker/core/state/lane_head.h"
#include "broker/core/state/state_codec.h"
#include "broker/storage/history.h"
#include "broker/storage/history_reader.h"
#include "common/coding.h"

namespace penstock::broker::recovery {

// Its spec waits in the queue.
void Audit::CountBytes(QueueId id, TaskId task, const TaskBlock& block) {
  const QueueState* queue = context_.state.FindQueue(id);
  if (queue == nullptr || !queue->counts_bytes_of(task)) return;
  const ChangedTask* changed = ChangeOf(task);
  bytes_[id] += changed != nullptr ? changed->record.spec().size() : block.spec(task.slot()).size();
}

// Notes where a task is; nothing may be in two places.
void Audit::Put(TaskId task, Place::Kind kind, LaneId lane) {
  const Place place{kind, lane.value()};
  const auto [found, added] = places_.emplace(task, place);
  if (!added) ProblemOf(task, "task {} is in {} and in {}", found->second.ToString(), place.ToString());
}

void Audit::CountLeases() {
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
uint64_t Audit::CountRun(const FreshRun& run, LaneId id, const Lane* lane) {
  const auto found = blocks_.find(run.block);
  if (found == blocks_.end()) return 0;  // every task of it left out of turn
  const TaskBlock& block = *found->second;
  const BlockState* state = context_.state.FindBlock(run.block);
  const auto slots = block.FreshSlots(run.entry);
  if (run.count != 0 && run.count != slots.size()) {
    Problem("lane {} counts {} tasks in block {}, which has {}", id.value(), run.count, run.block.value(),
            slots.size());
  }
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
void Audit::CheckHold(const Lane& lane, const KeyHold& hold) {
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

void Audit::VisitSegments(LaneId lane, uint64_t segment, uint64_t end, bool fifo,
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

void Audit::CountLanes() {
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

void Audit::CountPurged() {
  for (const auto& purged : context_.state.purged_lanes()) {
    const auto count = [&](const FreshRun& run) { CountRun(run, purged.lane, nullptr); };
    std::for_each(purged.runs.begin(), purged.runs.end(), count);
    VisitSegments(purged.lane, purged.segment_begin, purged.segment_end, purged.fifo, count);
  }
}

// Returns whether the task is due. Its record and its timer agree.
bool Audit::CountTimed(TaskId task, const Lane& lane, const TimerRun& run) {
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

void Audit::CountTimers() {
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
    Problem("lane {} counts {} timed tasks, {} due, but has {}, {}", id.value(), lane->timed_count(), lane->timed_due(),
            timed, due);
  }
}

void Audit::CountRecords() {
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

void Audit::CountHistory() {
  std::set<std::string> detached;
  std::map<std::string, TaskId> expected;
  Scan(Family::kHistory, "", "", "history", [&](std::string_view key, std::string_view value) {
    const std::string_view body = Open(key, value, "history");
    const std::optional<HistoryAddress> address = Keys::AddressOfHistory(key);
    if (!address) {
      detached.emplace(key);
      return;
    }
    ++report_.history_records;
    if (body.empty()) return;
    const auto count = [&](const FinishedTask& finished) {
      CountFinished(finished, *address);
      for (std::string& own : DetachedKeys(context_.keys, finished, address->bucket)) {
        expected[std::move(own)] = finished.task;
      }
      return true;
    };
    Need(VisitHistory(body, count), "history");
  });
  for (const auto& [key, task] : expected) {
    if (detached.erase(key) == 0) ProblemOf(task, "the result or input of task {} is missing");
  }
  if (!detached.empty()) Problem("{} results or inputs in the history are orphaned", detached.size());
}

void Audit::CountFinished(const FinishedTask& finished, const HistoryAddress& address) {
  const TaskId task = finished.task;
  const QueueId queue = finished.queue;
  // The janitor deletes the index entries of a bucket before its history.
  const bool retained = EndOfBucket(address.bucket) > report_.applied.time_micros;
  key_index_.Expect(lookup::EntriesOf(context_.keys, finished), retained);
  stored_bytes_.AddFinished(address, finished);
  CheckSummary(task, queue);
  const auto listed = HistoryAddressesOf(context_, task);  // CheckIndexes reports an error
  if (retained && listed.ok() && !std::ranges::contains(*listed, address)) {
    ProblemOf(task, "task {} is in the history, but its block does not list it");
  }
  ++counters_[queue].completed_total;
  const BlockId id(task.block());
  const BlockState* state = context_.state.FindBlock(id);
  if (blocks_.contains(id) && (state == nullptr || !state->is_finished(task.slot()))) {
    ProblemOf(task, "task {} is in the history, but its slot is not finished");
  }
}

// Every slot is finished, or its task is somewhere.
void Audit::CountSlots() {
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

}  // namespace penstock::broker::recovery

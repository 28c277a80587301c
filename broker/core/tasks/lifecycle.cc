#include "broker/core/tasks/lifecycle.h"

#include <algorithm>
#include <utility>

#include "broker/core/conditions/failures.h"
#include "broker/core/files/task_files.h"
#include "broker/core/history/addresses.h"
#include "broker/core/tasks/changed_spec.h"
#include "broker/core/tasks/janitor.h"
#include "broker/core/tenancy/producers.h"
#include "broker/core/usage/slots.h"
#include "broker/storage/history_reader.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {

// --- reading ---

absl::StatusOr<Lifecycle::StoredTask> Lifecycle::Load(TaskId task) {
  const std::string key = context_.keys.TaskRecord(task);
  absl::StatusOr<std::string> value = std::string();
  std::string_view body;
  if (const auto young = context_.state.young().Find(Family::kTasks, key); young && young->size() >= kEnvelopeBytes) {
    body = young->substr(kEnvelopeBytes);  // it has not left memory since it was checked
  } else {
    value = context_.commit.Get(Family::kTasks, key);
    if (absl::IsNotFound(value.status())) return Load(task, nullptr);
    RETURN_IF_ERROR(value.status());
    ASSIGN_OR_RETURN(body, OpenValue(key, *value));
  }
  RecordPool::Record record = record_pool_.Take();
  RETURN_IF_ERROR(ParseRecord(body, record.get()));
  return Load(task, std::move(record));
}

absl::StatusOr<Lifecycle::StoredTask> Lifecycle::LoadRunning(const Lease& lease, const records::TaskRecord& record) {
  return Load(lease.task, lease.exceptional ? std::make_unique<records::TaskRecord>(record) : nullptr);
}

absl::StatusOr<Lifecycle::StoredTask> Lifecycle::Load(TaskId task, std::unique_ptr<records::TaskRecord> record) {
  StoredTask stored;
  stored.id = task;
  if (record != nullptr) {
    stored.record = std::move(record);
    stored.lane = LaneOf(*stored.record);
    stored.type = TypeId(stored.record->type_id());
    stored.priority = static_cast<uint8_t>(stored.record->priority());
  }
  const BlockId id(task.block());
  const BlockState* state = context_.state.FindBlock(id);
  if (!stored.record && state != nullptr && state->is_finished(task.slot())) {
    return absl::NotFoundError("the task is finished");
  }
  auto block = stored.record && !stored.record->slot().empty() ? TaskBlock::ParsePart(stored.record->slot())
                                                               : context_.blocks.LoadSlot(id, task.slot());
  if (block.ok() && task.slot() < (*block)->slot_count()) {
    stored.block = *std::move(block);
    const TaskBlock::Entry& entry = stored.block->lane_of(task.slot());
    if (!stored.record) {
      stored.lane = entry.lane_key();
      stored.type = entry.type;
      stored.priority = entry.priority;
    }
    stored.group = entry.group;
    if (stored.record && stored.record->revision() != 0) {
      const auto recorded = static_cast<State>(stored.record->state());
      if (recorded != State::kCompleted && recorded != State::kCancelled) {
        ASSIGN_OR_RETURN(records::SpecRecord spec, ReadSpecRecord(context_.commit, context_.keys, task));
        stored.group = spec.group();
        stored.changed = std::make_shared<const ChangedTask>(std::move(spec));
      }
    }
  } else if (!block.ok() && !absl::IsNotFound(block.status())) {
    return block.status();
  } else if (!stored.record) {
    return absl::NotFoundError("task not found");
  }
  if (context_.state.FindQueue(stored.lane.queue) == nullptr)
    return absl::NotFoundError("the task's queue was deleted");
  return stored;
}

BlockState* Lifecycle::TouchBlockOf(TaskId task) {
  const BlockId id(task.block());
  if (BlockState* block = context_.state.FindBlock(id)) return block;
  auto block = context_.blocks.Load(id, false);
  if (!block.ok()) return nullptr;
  return context_.state.TouchBlock(id, (*block)->slot_count());
}

void Lifecycle::ReadDetails(Lease* lease) {
  lease->details_known = true;
  auto stored = Load(lease->task);
  if (!stored.ok() || stored->block == nullptr) {
    if (!stored.ok()) context_.Unreadable(stored.status(), "task " + lease->task.ToString());
    return;
  }
  lease->has_unique_key = !stored->extras().unique_key.empty();
  lease->SetTerms(stored->extras());
  context_.state.KeepIdentifiers(lease, stored->spec());
}

void Lifecycle::StartRecord(const Lease& lease, records::TaskRecord* record) {
  SetLane(lease.lane(), lease.type, lease.priority, record);
  record->set_create_time(lease.create_time);
  record->set_run_time(lease.create_time);
}

records::TaskRecord Lifecycle::RecordOf(const Lease& lease) {
  if (lease.exceptional) {
    if (const records::TaskRecord* known = context_.state.FindRecord(lease.task)) return *known;
    auto record = GetRecord<records::TaskRecord>(context_.commit, Family::kTasks, context_.keys.TaskRecord(lease.task));
    if (record.ok()) return *std::move(record);
    context_.Unreadable(record.status(), "task " + lease.task.ToString());
  }
  records::TaskRecord record;
  StartRecord(lease, &record);
  return record;
}

RecordPool::Record Lifecycle::TakeRecord(const Lease& lease) {
  if (RecordPool::Record kept = context_.state.DropRecord(lease.task)) return kept;
  RecordPool::Record record = record_pool_.Take();
  if (lease.exceptional) {
    *record = RecordOf(lease);
  } else {
    StartRecord(lease, record.get());
  }
  return record;
}

std::optional<FencingToken> Lifecycle::FinishedUnder(TaskId task, const VisitFinished& visit) {
  auto record = GetRecord<records::TaskRecord>(context_.commit, Family::kTasks, context_.keys.TaskRecord(task));
  if (record.ok() && context_.state.FindQueue(QueueId(record->queue_id())) == nullptr) return std::nullopt;
  if (record.ok()) return FencingToken(record->last_token());
  const auto addresses = HistoryAddressesOf(context_, task);
  if (!addresses.ok()) return std::nullopt;
  std::optional<FencingToken> token;
  for (const HistoryAddress& address : *addresses) {
    if (address.sequence == context_.sequence) token = context_.history.TokenOf(address, task);
    if (token) return token;
  }
  const auto note = [&](const FinishedTask& finished, uint32_t bucket) {
    if (context_.state.FindQueue(finished.queue) != nullptr) token = finished.token;
    if (token && visit) visit(finished, bucket);
    return absl::OkStatus();
  };
  const absl::Status status = FindFinished(context_.commit, context_.keys, *addresses, task, note).status();
  if (!status.ok()) context_.Unreadable(status, "the history of task " + task.ToString());
  return token;
}

// --- helpers ---

LaneKey Lifecycle::LaneOf(const records::TaskRecord& record) {
  const QueueId queue(record.queue_id());
  if (record.fifo()) return LaneKey::Fifo(queue, record.lane_name());
  return {queue, TypeId(record.type_id()), static_cast<uint8_t>(record.priority()), false, record.lane_name()};
}

void Lifecycle::SetLane(const LaneKey& lane, TypeId type, uint8_t priority, records::TaskRecord* record) {
  record->set_queue_id(lane.queue.value());
  record->set_type_id(type.value());
  record->set_priority(priority);
  record->set_lane_name(lane.name);
  record->set_fifo(lane.fifo);
}

Lane* Lifecycle::LaneFor(const LaneKey& key, uint64_t group) {
  Lane* lane = context_.state.FindLane(key);
  return lane != nullptr ? lane : context_.state.CreateLane(key, group);
}

void Lifecycle::ReleaseKey(const LaneKey& key, TaskId task) {
  if (!key.fifo) return;
  Lane* lane = context_.state.FindLane(key);
  if (lane != nullptr && lane->FindHold(task) != nullptr) context_.state.RemoveHold(lane, task);
}

records::TaskRecord Lifecycle::NewRecord(const StoredTask& task) {
  records::TaskRecord record;
  SetLane(task.lane, task.type, task.priority, &record);
  record.set_create_time(task.block->create_time());
  record.set_run_time(std::max(task.extras().run_time, task.block->create_time()));
  return record;
}

void Lifecycle::PutRecord(TaskId task, const records::TaskRecord& record) {
  context_.Put(Family::kTasks, context_.keys.TaskRecord(task), record);
}

void Lifecycle::ReleaseUniqueKey(QueueId queue, TaskId task, std::string_view unique_key, Span window) {
  if (unique_key.empty()) return;
  const std::string key = context_.keys.Unique(queue, unique_key);
  auto record = GetRecord<records::UniqueRecord>(context_.commit, Family::kIndex, key);
  if (!record.ok() || record->task_id() != task.value()) return;
  if (!PassUniqueKey(key, *record) && (window == 0 || record->released())) context_.commit.Delete(Family::kIndex, key);
}

void Lifecycle::ReleaseUniqueKeyOf(const StoredTask& task) {
  if (task.block == nullptr) return;
  ReleaseUniqueKey(task.lane.queue, task.id, task.extras().unique_key, task.extras().unique_window);
}

void Lifecycle::ReleaseUniqueKeyOf(Lease* lease) {
  lease->has_unique_key = false;
  if (auto stored = Load(lease->task); stored.ok()) ReleaseUniqueKeyOf(*stored);
}

void Lifecycle::DropUniqueKey(TaskId task, const TaskBlock& block) {
  ReleaseUniqueKey(block.lane_of(task.slot()).queue, task, block.extras(task.slot()).unique_key, 0);
}

void Lifecycle::DropChange(TaskId task, QueueId queue) {
  auto spec = GetRecord<records::SpecRecord>(context_.commit, Family::kTasks, context_.keys.Spec(task));
  if (spec.ok()) ReleaseUniqueKey(queue, task, spec->unique_key(), 0);
  DeleteChangedSpec(context_, task);
}

void Lifecycle::NotifyWatchers(TaskId task, State state, uint32_t attempt, std::string_view result,
                               std::string_view content_type, const records::TaskRecord* record) {
  if (!watchers_.Watched(task)) return;
  TaskSnapshot snapshot;
  snapshot.task = task;
  snapshot.state = state;
  snapshot.attempt = attempt;
  if (state == State::kRunning) {
    snapshot.place = TaskSnapshot::Place::kRunning;
  }
  if (IsFinal(state)) {
    snapshot.end_time = context_.now.wall;
    snapshot.shared_result = std::make_shared<const std::string>(result);
    snapshot.result_content_type = content_type;
    // A task without retention is gone before its watchers read it.
    if (record != nullptr) {
      snapshot.progress_percent = record->progress().percent();
      snapshot.progress_text = record->progress().text();
      snapshot.progress_time = record->progress().time();
    }
    if (const BlockState* block = context_.state.FindBlock(BlockId(task.block())); block != nullptr) {
      snapshot.finishes = block->finishes.Find(task.slot());
    }
  }
  watchers_.Notify(snapshot);
}

void Lifecycle::NotifySubscribers(const QueueState& queue, TypeId type, TaskId task, State state, uint32_t attempt,
                                  DeadReason reason) {
  TaskEvent event;
  event.task = task;
  event.state = state;
  event.type = type;
  event.type_name = context_.state.TypeName(type);
  event.attempt = attempt;
  event.time = context_.now.wall;
  event.dead_reason = reason;
  watchers_.Tell(queue.id, event);
}

void Lifecycle::EmitEvent(TaskId task, const QueueState& queue, State state, const End& end) {
  emitter_.Add(queue,
               {.task = task,
                .state = state,
                .reason = end.reason,
                .type = context_.state.TypeName(end.type),
                .attempts = end.attempt,
                .result = end.result,
                .content_type = end.content_type},
               end.record);
}

void Lifecycle::EndSubscriptions(const QueueState& queue) {
  watchers_.EndSubscriptions(queue.id, absl::NotFoundError(fmt::format("queue {} was deleted", queue.name)));
}

void Lifecycle::Finish(TaskId task, QueueState* queue, const End& end) {
  const bool dead = end.state == State::kDead;
  Lane* lane = end.lane.fifo ? context_.state.FindLane(end.lane) : nullptr;
  if (lane != nullptr && lane->FindHold(task) != nullptr) {
    // A dead task that had its turn may keep its key until it is redriven or deleted.
    const bool had_turn = end.lease != nullptr || end.reason == DeadReason::kTimedOut;
    const bool keeps = dead && had_turn && queue->settings.dead_blocks_key;
    keeps ? context_.state.PutHold(lane, KeyHold{task}) : context_.state.RemoveHold(lane, task);
  }
  context_.schedule_runs.Ended(task, end.state, end.reason);
  const bool ran = end.lease != nullptr;
  if (ran) {
    context_.state.Count(queue, Counter::kRunning, -1);
    if (end.lease->is_settled_at_end()) context_.settle(*end.lease);
    if (end.lease->parent.task != 0 && end.state == State::kCompleted) {
      const bool has_files = end.record != nullptr && end.record->has_files();
      workflows_->ChildEnded(task, end.lease->parent, {true, end.result, end.content_type, has_files});
    }
  }
  if (end.record != nullptr ? !dead : ran && end.lease->has_files) {
    files_->Ended(task, /*keeps_inputs=*/end.record != nullptr && !end.record->input().empty());
  }
  if (end.state) {
    if (dead) context_.state.Count(queue, Counter::kDead, 1);
    context_.state.Count(queue,
                         dead                             ? Counter::kDeadTotal
                         : end.state == State::kCancelled ? Counter::kCancelledTotal
                                                          : Counter::kCompletedTotal,
                         1);
    stats::Tally& tally = context_.stats.Of(queue, end.type);
    if (end.state == State::kCompleted) {
      ++tally.completed;
      if (!queue->recent.failures.empty()) conditions::NoteSuccess(context_, queue, end.type);
    } else {
      ++(dead ? tally.dead : tally.cancelled);
      if (dead) queue->recent.death_time = context_.now.wall;
    }
    if (watchers_.anybody()) {
      const bool failed = end.record != nullptr && IsDeadLetter(*end.record, queue->name);
      NotifyWatchers(task, failed ? State::kDead : *end.state, end.attempt, end.result, end.content_type, end.record);
    }
    if (watchers_.subscribed()) NotifySubscribers(*queue, end.type, task, *end.state, end.attempt, end.reason);
    if (queue->settings.events.enabled()) EmitEvent(task, *queue, *end.state, end);
    // The event has read the changed spec. Only a dead task still needs it.
    if (end.record != nullptr && end.record->revision() != 0 && !dead) {
      DeleteChangedSpec(context_, task);
      ReleaseSources(task, *end.record, /*keeps_blocking=*/end.state == State::kCompleted);
    }
  }
  BlockState* block = ran ? context_.state.FindBlock(BlockId(task.block())) : TouchBlockOf(task);
  // A dead task keeps its payload, to be redriven.
  if (!dead && ran) usage::ReleaseSlot(context_, *end.lease, queue);
  if (!dead && !ran) usage::ReleaseSlot(context_, task, end.lane.queue);
  if (end.history != nullptr) {
    FreeSlot(task, {ran, !dead, end.history->bucket, end.history->queue, end.history->part}, block);
  } else if (ran || !dead) {
    FreeSlot(task, {ran, !dead}, block);
  }
}

void Lifecycle::FreeSlot(TaskId task, const Ending& ending, BlockState* block) {
  context_.state.End(task, ending, block, context_.sequence);
  if (block == nullptr || block->alive > 0) return;
  timers_.DropBlock(*block);
  if (block->compacted) {
    context_.commit.Delete(Family::kTasks, context_.keys.CompactedBlock(block->id));
  } else {
    DeleteOriginalBlock(context_, *block);
  }
  if (!block->finishes.empty()) {
    const std::string key = context_.keys.Finishes(block->id);
    context_.PutBody(Family::kIndex, key, block->finishes.body());
    context_.forgotten[block->finishes.LastBucket()].push_back(key);
  }
  if (context_.has_producers) tenancy::RetireProducers(context_, *block);
  context_.blocks.Remove(block->id);
  context_.state.RemoveBlock(block);
}

}  // namespace penstock::broker

// The methods of Lifecycle for a task that has run out of attempts or is rejected.

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "broker/core/dead_letter/relocate.h"
#include "broker/core/dead_letter/sqs_rules.h"
#include "broker/core/lookup/key_index.h"
#include "broker/core/output/streams.h"
#include "broker/core/quarantine/suspicion.h"
#include "broker/core/quota/enforce.h"
#include "broker/core/routes/permissions.h"
#include "broker/core/tasks/changed_spec.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/usage/slots.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Callers see the task as it is now, whatever happens to it in the dead-letter queue.
void NoteFailure(CoreContext& context, const Lifecycle::StoredTask& task, DeadReason reason,
                 records::TaskRecord* record) {
  records::TaskRecord::DeadLetter& failure = *record->mutable_dead_letter();
  failure.set_queue_id(task.lane.queue.value());
  failure.set_reason(static_cast<uint32_t>(reason));
  failure.set_time(context.now.wall);
  failure.set_attempt(record->attempt());
  if (record->has_progress()) *failure.mutable_progress() = record->progress();
  failure.set_recorded_attempts(record->attempt_records() + record->attempts_size());
  failure.set_unique_key(std::string(task.extras().unique_key));
  if (!record->has_output()) return;
  const auto head = output::ReadHead(context.commit, context.keys, task.id);
  head.ok() ? failure.set_output_entries(head->tail().position())
            : context.Unreadable(head.status(), "the output of task " + task.id.ToString());
}

}  // namespace

void Lifecycle::Exhaust(Lease* lease, const StoredTask* stored, records::TaskRecord&& record, DeadReason reason) {
  QueueState* source = context_.state.FindQueue(lease->queue);
  QueueState* target = context_.state.FindQueue(source->settings.dead_letter_queue);
  if (target != nullptr && stored != nullptr && dead_letter::CanRelocate(*stored) &&
      routes::CheckDeadLetters(context_.options, source->name, source->settings).ok()) {
    // The move would remove its life timeout, and the task would run again.
    if (LifeEnd(stored->extras(), stored->block->create_time(), &record, source) <= context_.now.wall) {
      return EndWithRecord(lease, std::move(record), State::kDead, DeadReason::kTimedOut);
    }
    if (DeadLetter(lease, *stored, target, reason, &record)) return;
  }
  EndWithRecord(lease, std::move(record), State::kDead, reason);
}

void Lifecycle::Reject(Lease* lease, records::TaskRecord&& record, DeadReason reason) {
  const QueueState* source = context_.state.FindQueue(lease->queue);
  if (const QueueState* target = context_.state.FindQueue(source->settings.dead_letter_queue)) {
    const auto stored = LoadRunning(*lease, record);
    if (stored.ok() && dead_letter::RoutesRejection(*stored, *source, *target)) {
      return Exhaust(lease, &*stored, std::move(record), reason);
    }
  }
  EndWithRecord(lease, std::move(record), State::kDead, reason);
}

bool Lifecycle::DeadLetter(Lease* lease, const StoredTask& stored, QueueState* target, DeadReason reason,
                           records::TaskRecord* record) {
  const TaskId task = stored.id;
  QueueState* source = context_.state.FindQueue(lease->queue);
  v1::TaskSpec spec;
  if (const absl::Status status = ParseRecord(stored.spec(), &spec); !status.ok()) {
    context_.Unreadable(status, "the spec of task " + task.ToString());
    return false;
  }
  (*spec.mutable_headers())[kDeadLetterSourceHeader] = source->name;
  const Span retention = target->metadata->message_retention;
  const dead_letter::Relocated relocated = dead_letter::Relocate(stored, &spec, *target, retention);
  Place place{target, RegisteredType(lease->type), lease->lane(), stored.group};
  place.lane.queue = target->id;
  place.lane.type = RegisteredType(place.lane.type);
  if (!admit_dead_letter_(place, relocated.spec.size()).ok() ||
      !quota::CheckBytes(context_, *target, relocated.spec.size(), source).ok()) {
    if (!target->draining) source->recent.dead_letter_rejection_time = context_.now.wall;
    return false;
  }
  target->recent.dead_letter_time = context_.now.wall;

  dead_hooks_.AddDeath(task, *source, place.type, reason);
  context_.schedule_runs.Ended(task, State::kDead, reason);
  emitter_.Add(*source,
               {.task = task,
                .state = State::kDead,
                .reason = reason,
                .type = context_.state.TypeName(place.type),
                .attempts = record->attempt(),
                .dead_letter_queue = target->name},
               record);
  if (!IsDeadLetter(*record, source->name)) NoteFailure(context_, stored, reason, record);
  RetireUniqueKeyOf(stored, record);
  Lane* held = lease->fifo && source->settings.dead_blocks_key ? context_.state.FindLane(lease->lane()) : nullptr;
  if (held != nullptr && held->FindHold(task) != nullptr) {
    record->add_blocked_queue_ids(source->id.value());  // it keeps its hold
  } else {
    ReleaseKey(lease->lane(), task);
  }
  context_.state.Count(source, Counter::kRunning, -1);
  if (lease->is_settled_at_end()) context_.settle(*lease);

  context_.Promise(*target);
  if (const auto entries = lookup::EntriesOf(context_.keys, task, target->id, relocated.spec, nullptr);
      !entries.empty()) {
    lookup::AddEntries(context_, entries, spec.type(), spec.group());
    if (!absl::c_linear_search(record->key_queue_ids(), source->id.value()))
      record->add_key_queue_ids(source->id.value());
  }
  usage::MoveSlot(context_.state, task, *stored.block, source, target);
  context_.summaries.NoteMove(task, target->id);
  SlotExtras extras;
  extras.terms() = relocated.terms;
  PutChangedSpec(context_, task, MakeSpecRecord(extras, relocated.spec, place.group), stored.changed != nullptr);
  Lane* lane = LaneFor(place.lane, place.group);
  const Time due = FreeDue(stored, *lane, context_.now.wall);
  quarantine::ClearSuspicion(record);
  SetLane(place.lane, place.type, lease->priority, record);
  record->set_state(static_cast<uint32_t>(State::kAvailable));
  record->set_lane_id(lane->id.value());
  record->set_run_time(due);
  record->set_revision(record->revision() + 1);
  record->set_attempt_base(record->attempt());
  record->set_handed_out(true);
  record->set_dead_letter_source(source->name);
  record->set_life_end(retention == 0 ? 0 : dead_letter::LifeEndInTarget(stored, retention, due));
  PutRecord(task, *record);
  timers_.Add(lane, due, task, 1, TimerKind::kReturned);
  context_.state.CountBytes(target, task, static_cast<int64_t>(relocated.spec.size()));
  // The mark makes the janitor read the new deadline from the record.
  BlockState* block = TouchBlockOf(task);
  if (block != nullptr && !block->is_gone(task.slot())) context_.state.MarkGone(block, task.slot());
  NoteDeadline(task, DeadlineOf(extras, record->create_time(), record).time);
  context_.state.End(task, {.lease_removed = true}, nullptr, context_.sequence);
  NotifyWatchers(task, State::kDead, record->attempt());
  if (watchers_.subscribed()) NotifySubscribers(*source, place.type, task, State::kDead, record->attempt(), reason);
  return true;
}

void Lifecycle::ReleaseSources(TaskId task, const records::TaskRecord& record, bool keeps_blocking) {
  if (record.has_dead_letter()) {
    ForgetRetiredKey(QueueId(record.dead_letter().queue_id()), task, record.dead_letter().unique_key());
  }
  if (keeps_blocking) return;
  for (const uint32_t queue : record.blocked_queue_ids()) {
    ReleaseKey(LaneKey::Fifo(QueueId(queue), record.lane_name()), task);
  }
}

absl::Status Lifecycle::RestoreDeadLetter(TaskId id) {
  ASSIGN_OR_RETURN(const StoredTask task, Load(id));
  records::TaskRecord& record = *task.record;
  // In its own queue, it keeps its FIFO key like any task that waits to run again.
  auto& blocked = *record.mutable_blocked_queue_ids();
  blocked.erase(std::remove(blocked.begin(), blocked.end(), record.queue_id()), blocked.end());
  ReleaseSources(id, record, /*keeps_blocking=*/false);
  record.clear_blocked_queue_ids();
  record.clear_dead_letter();
  record.clear_dead_letter_source();
  PutRecord(id, record);
  RetakeUniqueKey(task);
  context_.schedule_runs.Redriven(id);
  return absl::OkStatus();
}

absl::Status Lifecycle::InheritHold(const StoredTask& task, TaskId dead_letter, const std::vector<KeyHold>& holds) {
  records::TaskRecord record;
  if (task.record) {
    record = *task.record;
  } else {
    ASSIGN_OR_RETURN(record, NewRecordWithTimer(task));
    PutRecord(task.id, record);
  }
  Lane* lane = LaneFor(task.lane, task.group);
  for (const KeyHold& hold : lane->CopyHolds()) context_.state.RemoveHold(lane, hold.task);
  for (const KeyHold& hold : holds) {
    context_.state.PutHold(lane, hold.task == dead_letter ? KeyHold{task.id, record.run_time()} : hold);
  }
  return absl::OkStatus();
}

absl::Status Lifecycle::InheritCheckpoint(const StoredTask& task, const TaskCheckpoint& checkpoint,
                                          const records::TaskRecord& original) {
  ASSIGN_OR_RETURN(records::TaskRecord record, NewRecordWithTimer(task));
  record.set_has_checkpoint(true);
  record.set_has_output(original.has_output());
  if (original.has_files()) *record.mutable_files() = original.files();
  PutCheckpoint(task.id, checkpoint.data, checkpoint.follow_ups);
  PutRecord(task.id, record);
  return absl::OkStatus();
}

bool Lifecycle::WasDeadLettered(TaskId task) {
  const auto stored = Load(task);
  v1::TaskSpec spec;
  return stored.ok() && stored->changed != nullptr && ParseRecord(stored->spec(), &spec).ok() &&
         spec.headers().contains(kDeadLetterSourceHeader);
}

}  // namespace penstock::broker

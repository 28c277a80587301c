#include "broker/core/dead_letter/mover.h"

#include <string>
#include <utility>
#include <vector>

#include "broker/core/dead_letter/overview.h"
#include "broker/core/dead_letter/relocate.h"
#include "broker/core/erasure/relations.h"
#include "broker/core/files/task_files.h"
#include "broker/core/flows/successor.h"
#include "broker/core/output/streams.h"
#include "broker/model/labels.h"
#include "broker/storage/identifiers.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::dead_letter {
namespace {

constexpr size_t kMovedBytesPerCommand = 1 << 20;

// The unique key that the copy of a task should have; empty: none. `spec` is relocated.
std::string UniqueKeyAfterMove(const SlotExtras& extras, const v1::TaskSpec& spec, const QueueState& target) {
  // SQS does not deduplicate moved messages.
  if (extras.follows_retention || target.metadata->message_retention != 0) return "";
  // The window of a dead-lettered task has continued in its source queue.
  if (extras.unique_key.empty() && extras.unique_window != 0) return "";
  const auto former = spec.headers().find(kFormerUniqueKeyHeader);
  return former == spec.headers().end() ? "" : former->second;
}

// The queue to which a dead letter may return; empty: none. Before format 6, producers could set the header and the
// record had no source. Such a header counts only if the task started in that queue, or left another one for that
// queue's dead-letter queue.
std::string ConfirmedSource(CoreState& state, const Lifecycle::StoredTask& task, const std::string& queue) {
  std::string source = SourceOf(task);
  if (source.empty() || source == task.record->dead_letter_source()) return source;
  v1::TaskSpec original;
  if (!ParseRecord(task.block->spec(task.id.slot()), &original).ok() || original.queue() == queue) return "";
  const QueueState* named = state.FindQueue(source);
  return original.queue() == source || (named != nullptr && named->settings.dead_letter_queue == queue) ? source : "";
}

}  // namespace

void Mover::Apply(const MoveTaskCommand& command) {
  absl::StatusOr<MoveReply> reply = Move(command, command.task);
  if (!reply.ok()) return context_.ReplyTo(command.ticket, reply.status());
  context_.effects.needs_sync = true;
  bool goes_on = reply->task == command.task;
  for (const TaskId task : command.following) {
    if (!goes_on || moved_bytes_ >= kMovedBytesPerCommand) break;
    absl::StatusOr<MoveReply> moved = Move(command, task);
    if (!moved.ok()) break;  // the caller gets the error when it sends this task first
    goes_on = moved->task == task;
    reply->following.push_back(*std::move(moved));
  }
  context_.ReplyTo(command.ticket, *std::move(reply));
}

absl::StatusOr<MoveReply> Mover::Move(const MoveTaskCommand& command, TaskId id) {
  ASSIGN_OR_RETURN(const Lifecycle::StoredTask task, LoadMovable(id));
  Lane* lane = context_.state.FindLane(task.lane);
  if (lane->queue->name != command.queue) return absl::NotFoundError("the task has left the queue");
  if (command.in_key_order && lane->key.fifo) {
    // A predecessor that cannot be moved is overtaken.
    const auto first = LoadMovable(FirstWaiting(lane).value_or(task.id));
    if (first.ok() && first->id != task.id) {
      absl::StatusOr<MoveReply> moved = Replace(command, *first);
      if (moved.ok() ? moved->skipped == Obsolete::kNo : !absl::IsFailedPrecondition(moved.status())) return moved;
    }
  }
  return Replace(command, task);
}

absl::StatusOr<Lifecycle::StoredTask> Mover::LoadMovable(TaskId task) {
  ASSIGN_OR_RETURN(Lifecycle::StoredTask stored, lifecycle_.Load(task));
  if (context_.state.FindLease(task) != nullptr || !lifecycle_.Unfinished(task)) {
    return absl::FailedPreconditionError("the task is not waiting");
  }
  if (!CanRelocate(stored) || context_.state.IsGraph(stored.type)) {
    return absl::FailedPreconditionError("workflows and their children cannot be moved");
  }
  return stored;
}

std::optional<TaskId> Mover::FirstWaiting(Lane* lane) {
  for (const KeyHold& hold : lane->CopyHolds()) {
    if (hold.due != kNever) return hold.task;
  }
  return deliverer_.FirstOf(lane);
}

absl::StatusOr<const QueueState*> Mover::FindTarget(const MoveTaskCommand& command, const std::string& name) {
  if (command.authorize != nullptr) RETURN_IF_ERROR(command.authorize(name));
  const QueueState* target = context_.state.FindQueue(name);
  if (target != nullptr && !target->draining) return target;
  return absl::InvalidArgumentError(
      fmt::format("the target queue {} {}, or specify another target", name,
                  target == nullptr ? "does not exist; create it" : "is draining; resume it"));
}

absl::StatusOr<MoveReply> Mover::Replace(const MoveTaskCommand& command, const Lifecycle::StoredTask& task) {
  v1::TaskSpec spec;
  RETURN_IF_ERROR(ParseRecord(task.spec(), &spec));
  moved_bytes_ += task.spec().size();
  // An earlier copy may hold the key.
  if (!FindUniqueKey(task.spec()).empty()) env_.enqueuer.CloseBlock();
  const std::string name =
      command.target.empty() ? ConfirmedSource(context_.state, task, command.queue) : command.target;
  spec.mutable_headers()->erase(kDeadLetterSourceHeader);
  if (name.empty() || name == command.queue) {
    return absl::InvalidArgumentError(fmt::format(
        "task {} has no source queue, because it was not dead-lettered; specify a target queue", task.id.ToString()));
  }
  ASSIGN_OR_RETURN(const QueueState* target, FindTarget(command, name));
  if (!SourceOf(task).empty()) {
    if (!lifecycle_.FindNewerTask(task, target->id).empty()) return MoveReply{task.id, Obsolete::kSuperseded};
    RETURN_IF_ERROR(lifecycle_.CheckKeyAllowsRedrive(task, target->id));
  }
  // A task keeps its own life_timeout, but not one that is the retention of its queue.
  const Span retention = target->metadata->message_retention;
  const bool keeps_timeout = retention == 0 && !task.extras().follows_retention;
  const Time due = task.record ? task.record->run_time() : task.extras().run_time;
  const bool scheduled = due > context_.now.wall && task.state_until_due() == State::kScheduled && !task.parked();
  if (!scheduled) spec.clear_start();
  Relocated relocated = Relocate(task, &spec, *target, keeps_timeout ? task.extras().life_timeout : retention);
  const std::string labels = LabelText(spec.worker_labels());

  std::vector<NewTask> copies(1);
  NewTask& copy = copies.front();
  const std::string unique_key = UniqueKeyAfterMove(task.extras(), spec, *target);
  if (!unique_key.empty()) {
    const TaskId holder = lifecycle_.FindKeyHolder(target->id, ScopedKey(unique_key, spec.type(), spec.group()));
    if (!holder.empty()) {
      return absl::FailedPreconditionError(
          fmt::format("task {} holds the same unique key in queue {}", holder.ToString(), name));
    }
    RestoreUniqueKey(unique_key, relocated.terms, &spec);
    relocated.spec = Serialize(spec);
    copy.unique_key = unique_key;
  }
  copy.terms() = relocated.terms;
  copy.queue = name;
  copy.type = spec.type();
  copy.priority = task.priority;
  copy.key = spec.key();
  copy.group = spec.group();
  copy.labels = labels;
  copy.run_time = scheduled ? due : 0;
  copy.spec = relocated.spec;
  RETURN_IF_ERROR(Exchange(task, copies));
  return MoveReply{task.id};
}

absl::Status Mover::Exchange(const Lifecycle::StoredTask& task, const std::vector<NewTask>& copies) {
  const std::shared_ptr<const TaskCheckpoint> checkpoint =
      task.record ? lifecycle_.LoadCheckpoint(task.id, *task.record) : nullptr;
  // The copy does not emit the items before the checkpoint again.
  std::optional<output::Head> stream;
  if (checkpoint && task.record->has_output()) {
    ASSIGN_OR_RETURN(stream, output::ReadHead(context_.commit, context_.keys, task.id));
  }
  std::vector<files::StoredReference> attached;
  if (checkpoint && task.record->has_files()) attached = lifecycle_.files().attachments().List(task.id);
  flows::UnreadSignals signals;
  if (task.record && task.record->has_journal()) {
    ASSIGN_OR_RETURN(signals, flows::CopySignals(env_, task.id));
  }
  RETURN_IF_ERROR(env_.enqueuer.Admit(copies, task.id, context_.state.FindQueue(task.lane.queue)));
  const QueueId target = context_.state.FindQueue(copies.front().queue)->id;
  const Lane* blocked = task.lane.fifo ? context_.state.FindLane(LaneKey::Fifo(target, task.lane.name)) : nullptr;
  const bool blocks = blocked != nullptr && blocked->FindHold(task.id) != nullptr;
  const std::vector<KeyHold> holds = blocks ? blocked->CopyHolds() : std::vector<KeyHold>();
  RETURN_IF_ERROR(lifecycle_.Delete(task.id));
  const TaskId id = env_.enqueuer.Add(copies).front().task;
  if (checkpoint) {
    env_.enqueuer.CloseBlock();
    ASSIGN_OR_RETURN(const Lifecycle::StoredTask copy, lifecycle_.Load(id));
    RETURN_IF_ERROR(lifecycle_.InheritCheckpoint(copy, *checkpoint, *task.record));
    lifecycle_.files().attachments().Inherit(id, attached);
    if (stream) lifecycle_.streams().Inherit(id, *std::move(stream));
  }
  if (blocks) {
    env_.enqueuer.CloseBlock();
    ASSIGN_OR_RETURN(const Lifecycle::StoredTask copy, lifecycle_.Load(id));
    RETURN_IF_ERROR(lifecycle_.InheritHold(copy, task.id, holds));
  }
  if (!signals.empty()) RETURN_IF_ERROR(flows::PassSignals(env_, id, signals));
  return erasure::CopyRelations(context_, task.id, id, target);
}

}  // namespace penstock::broker::dead_letter

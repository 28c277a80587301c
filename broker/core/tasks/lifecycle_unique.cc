// Who holds a unique key, and how it passes to a successor, follows an update or returns to a redriven task.

#include <string>
#include <utility>

#include "broker/core/dead_letter/relocate.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/storage/identifiers.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {

std::optional<records::UniqueRecord> Lifecycle::ReadUniqueKey(QueueId queue, std::string_view name) {
  auto record = GetRecord<records::UniqueRecord>(context_.commit, Family::kIndex, context_.keys.Unique(queue, name));
  if (record.ok()) return *std::move(record);
  if (!absl::IsNotFound(record.status())) context_.Unreadable(record.status(), "a unique key");
  return std::nullopt;
}

std::optional<KeyScope> Lifecycle::ScopeOf(TaskId task) {
  std::optional<KeyScope> scope;
  const auto read = [&](TypeId type, std::string_view spec) {
    // Before format 6, a finished task kept no identifiers.
    if (!spec.empty()) scope = KeyScope{std::string(context_.state.TypeName(type)), std::string(FindGroup(spec))};
  };
  const auto stored = Load(task);
  if (absl::IsNotFound(stored.status())) {
    FinishedUnder(task, [&](const FinishedTask& finished, uint32_t) { read(finished.type, IdentifiersOf(finished)); });
  } else if (!stored.ok()) {
    context_.Unreadable(stored.status(), "task " + task.ToString());
  } else if (stored->has_spec()) {
    read(stored->type, stored->spec());
  } else {
    read(stored->type, IdentifiersOf(*stored->record));
  }
  return scope;
}

absl::StatusOr<std::string> Lifecycle::NameUniqueKey(QueueId queue, const NewTask& task, TaskId ending) {
  // SQS has put its own scope into the key.
  if (task.follows_retention) return std::string(task.unique_key);
  std::string name = ScopedKey(task.unique_key, task.type, task.group);
  const auto unscoped =
      GetRecord<records::UniqueRecord>(context_.commit, Family::kIndex, context_.keys.Unique(queue, task.unique_key));
  if (absl::IsNotFound(unscoped.status())) return name;
  RETURN_IF_ERROR(unscoped.status());
  const TaskId holder(unscoped->task_id());
  if (FindKeyHolder(queue, name) != holder) return name;
  const bool active = holder == ending ? SuccessorOf(*unscoped).has_value() : Unfinished(holder);
  const bool in_window = unscoped->until() != 0 && task.unique_conflict == UniqueConflict::kKeep;
  return active || in_window ? std::string(task.unique_key) : name;
}

TaskId Lifecycle::FindKeyHolder(QueueId queue, std::string_view name) {
  if (const auto unique = ReadUniqueKey(queue, name); unique && IsHeld(*unique)) return TaskId(unique->task_id());
  const auto unscoped = IsScoped(name) ? ReadUniqueKey(queue, KeyOfName(name)) : std::nullopt;
  if (!unscoped || !IsHeld(*unscoped)) return {};
  // A window that has outlasted its task applies to every type and group.
  const TaskId holder(unscoped->task_id());
  const std::optional<KeyScope> scope = ScopeOf(holder);
  if (!scope) return holder;
  // The key was stored for the whole queue, so only a task that is certain to be other work gets past it.
  const KeyScope own = ScopeOfName(name).value();
  const bool groups_differ = !scope->group.empty() && !own.group.empty() && scope->group != own.group;
  return scope->type == own.type && !groups_differ ? holder : TaskId();
}

void Lifecycle::TakeUniqueKey(const std::string& key, TaskId task, Span window) {
  records::UniqueRecord record;
  record.set_task_id(task.value());
  if (window > 0) {
    record.set_until(context_.now.wall + window);
    context_.forgotten[BucketOf(record.until())].push_back(key);
  }
  context_.Put(Family::kIndex, key, record);
}

std::optional<Lifecycle::StoredTask> Lifecycle::SuccessorOf(const records::UniqueRecord& unique) {
  const TaskId id(unique.successor_id());
  if (id.empty()) return std::nullopt;
  auto task = Load(id);
  if (!task.ok() && !absl::IsNotFound(task.status())) context_.Unreadable(task.status(), "task " + id.ToString());
  if (!task.ok() || !task->record || task->record->predecessor_id() != unique.task_id()) return std::nullopt;
  if (!MayBeReplaced(*task) || WasPurged(id)) return std::nullopt;
  return *std::move(task);
}

bool Lifecycle::IsHeld(const records::UniqueRecord& unique) {
  if (unique.released()) return false;
  const bool in_scope = unique.until() == 0 || unique.until() > context_.now.wall || SuccessorOf(unique);
  return in_scope && !WasPurged(TaskId(unique.task_id()));
}

absl::Status Lifecycle::MakeSuccessor(const std::string& key, TaskId id) {
  ASSIGN_OR_RETURN(auto unique, GetRecord<records::UniqueRecord>(context_.commit, Family::kIndex, key));
  ASSIGN_OR_RETURN(const StoredTask task, Load(id));
  ASSIGN_OR_RETURN(records::TaskRecord record, NewRecordWithTimer(task));
  record.set_predecessor_id(unique.task_id());
  PutRecord(id, record);
  unique.set_successor_id(id.value());
  context_.Put(Family::kIndex, key, unique);
  CancelIfReplaced(TaskId(unique.task_id()));
  return absl::OkStatus();
}

bool Lifecycle::PassUniqueKey(const std::string& key, const records::UniqueRecord& unique) {
  const std::optional<StoredTask> successor = SuccessorOf(unique);
  if (!successor) return false;
  TakeUniqueKey(key, successor->id, successor->extras().unique_window);
  Unpark(successor->id);
  return true;
}

// --- keys that their tasks outlive ---

void Lifecycle::RetireUniqueKey(QueueId queue, TaskId task, std::string_view name) {
  std::optional<records::UniqueRecord> unique = name.empty() ? std::nullopt : ReadUniqueKey(queue, name);
  if (!unique || unique->task_id() != task.value() || unique->released()) return;
  const std::string key = context_.keys.Unique(queue, name);
  if (PassUniqueKey(key, *unique) || unique->until() != 0) return;
  if (!IsScoped(name)) return context_.commit.Delete(Family::kIndex, key);
  unique->clear_successor_id();
  unique->set_released(true);
  context_.Put(Family::kIndex, key, *unique);
}

void Lifecycle::ExpireUniqueKey(const std::string& key, records::UniqueRecord unique) {
  const TaskId id(unique.task_id());
  const auto task = IsScoped(Keys::NameOfUnique(key)) ? Load(id) : absl::NotFoundError("");
  if (!task.ok() && !absl::IsNotFound(task.status())) context_.Unreadable(task.status(), "task " + id.ToString());
  std::string own_key;
  if (task.ok() && task->has_spec()) {
    const auto* moved = task->record && task->record->has_dead_letter() ? &task->record->dead_letter() : nullptr;
    own_key = moved != nullptr ? context_.keys.Unique(QueueId(moved->queue_id()), moved->unique_key())
                               : context_.keys.Unique(task->lane.queue, task->extras().unique_key);
  }
  if (own_key != key) return context_.commit.Delete(Family::kIndex, key);
  unique.clear_until();
  unique.clear_successor_id();
  unique.set_released(true);
  context_.Put(Family::kIndex, key, unique);
}

void Lifecycle::ForgetRetiredKey(QueueId queue, TaskId task, std::string_view name) {
  const auto unique = IsScoped(name) ? ReadUniqueKey(queue, name) : std::nullopt;
  if (!unique || unique->task_id() != task.value() || !unique->released()) return;
  context_.commit.Delete(Family::kIndex, context_.keys.Unique(queue, name));
}

void Lifecycle::ForgetRetiredKeyOf(TaskId task, const records::TaskRecord& record) {
  // Lifecycle::Forget reports a spec that cannot be read.
  const QueueId queue(record.queue_id());
  if (record.revision() != 0) {
    const auto spec = GetRecord<records::SpecRecord>(context_.commit, Family::kTasks, context_.keys.Spec(task));
    if (spec.ok()) ForgetRetiredKey(queue, task, spec->unique_key());
    return;
  }
  const auto block = context_.blocks.LoadSlot(BlockId(task.block()), task.slot());
  if (block.ok() && task.slot() < (*block)->slot_count()) {
    ForgetRetiredKey(queue, task, (*block)->extras(task.slot()).unique_key);
  }
}

void Lifecycle::RetakeUniqueKey(const StoredTask& task) {
  if (task.block == nullptr) return;
  const SlotExtras& extras = task.extras();
  if (extras.unique_key.empty()) return;
  if (const auto unique = ReadUniqueKey(task.lane.queue, extras.unique_key); unique && IsHeld(*unique)) return;
  records::UniqueRecord unique;
  unique.set_task_id(task.id.value());
  unique.set_released(extras.unique_window != 0 || extras.unique_waiting);
  if (unique.released() && !IsScoped(extras.unique_key)) return;
  context_.Put(Family::kIndex, context_.keys.Unique(task.lane.queue, extras.unique_key), unique);
}

// --- updates ---

std::string Lifecycle::KeyAfterChange(const StoredTask& task, const NewTask& changed, const QueueState& to) {
  const std::string_view name = dead_letter::ReturnsToSource(task, to) && !dead_letter::IsSqsMessage(task)
                                    ? FindUniqueKey(task.spec())
                                    : task.extras().unique_key;
  if (name.empty()) return "";
  const bool stays = to.id == task.lane.queue && FindGroup(task.spec()) == changed.group;
  if (!IsScoped(name) && (stays || dead_letter::IsSqsMessage(task))) return std::string(name);
  return ScopedKey(KeyOfName(name), changed.type, changed.group);
}

bool Lifecycle::ClaimsUniqueKey(const StoredTask& task, const records::UniqueRecord& unique) {
  if (unique.successor_id() == task.id.value()) return SuccessorOf(unique).has_value();
  return unique.task_id() == task.id.value() && !unique.released() &&
         (unique.until() == 0 || unique.until() > context_.now.wall);
}

absl::Status Lifecycle::CheckKeyIsFree(const StoredTask& task, const NewTask& changed, const QueueState& to) {
  const bool returns = dead_letter::ReturnsToSource(task, to);
  if (returns) RETURN_IF_ERROR(CheckKeyAllowsRedrive(task, to.id));
  const std::string name = KeyAfterChange(task, changed, to);
  if (name.empty() || (to.id == task.lane.queue && name == task.extras().unique_key)) return absl::OkStatus();
  if (!returns && !task.dead()) {
    const auto own = ReadUniqueKey(task.lane.queue, task.extras().unique_key);
    if (!own || !ClaimsUniqueKey(task, *own)) return absl::OkStatus();
  }
  const TaskId holder = FindKeyHolder(to.id, name);
  if (holder.empty() || holder == task.id) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("task {} already holds the unique key {} in queue {}; wait for that task, or cancel one of the two",
                  holder.ToString(), KeyOfName(name), to.name));
}

void Lifecycle::MoveUniqueKey(const StoredTask& task, QueueId to, std::string_view name) {
  const SlotExtras& extras = task.extras();
  if (extras.unique_key.empty() || (to == task.lane.queue && name == extras.unique_key)) return;
  std::optional<records::UniqueRecord> own = ReadUniqueKey(task.lane.queue, extras.unique_key);
  if (!own) return;
  const bool claims = ClaimsUniqueKey(task, *own);
  const bool is_latest = own->task_id() == task.id.value();
  if (is_latest) EraseUniqueKey(task.lane.queue, task.id, extras.unique_key);
  const std::optional<records::UniqueRecord> taken = ReadUniqueKey(to, name);
  if (!claims && (!is_latest || taken || !IsScoped(name))) return;
  if (taken && IsScoped(name) && TaskId(taken->task_id()) < task.id) {
    Supersede(TaskId(taken->task_id()), task.id, /*replaces=*/false);
  }
  const std::string key = context_.keys.Unique(to, name);
  if (!is_latest) return TakeUniqueKey(key, task.id, extras.unique_window);
  own->clear_successor_id();
  own->set_released(!claims);
  if (!claims) own->clear_until();
  context_.Put(Family::kIndex, key, *own);
  if (own->until() != 0) context_.forgotten[BucketOf(own->until())].push_back(key);
}

}  // namespace penstock::broker

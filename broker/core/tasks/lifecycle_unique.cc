// How a unique key passes to a successor, or returns to a redriven task.

#include <string>
#include <utility>

#include "broker/core/tasks/lifecycle.h"
#include "broker/core/warnings/warnings.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

// The broker does not remember whether a newer task has had the key since.
void WarnIfReplaceable(CoreContext& context, const Lifecycle::StoredTask& task) {
  v1::TaskSpec spec;
  if (!ParseRecord(task.spec(), &spec).ok() || spec.unique_key().conflict() <= v1::UNIQUE_CONFLICT_KEEP) return;
  const std::string_view type = context.state.TypeName(task.type);
  warnings::Raise(context, *context.state.FindQueue(task.lane.queue), "stale-redrive", type, [&] {
    return fmt::format(
        "the redriven task {} ({}) uses replace or debounce, so its payload may be older than one that has run since; "
        "enqueue the current payload again",
        task.id.ToString(), type);
  });
}

}  // namespace

std::optional<records::UniqueRecord> Lifecycle::ReadUniqueKey(QueueId queue, std::string_view unique_key) {
  auto record =
      GetRecord<records::UniqueRecord>(context_.commit, Family::kIndex, context_.keys.Unique(queue, unique_key));
  if (record.ok()) return *std::move(record);
  if (!absl::IsNotFound(record.status())) context_.Unreadable(record.status(), "a unique key");
  return std::nullopt;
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
  return absl::OkStatus();
}

bool Lifecycle::PassUniqueKey(const std::string& key, const records::UniqueRecord& unique) {
  const std::optional<StoredTask> successor = SuccessorOf(unique);
  if (!successor) return false;
  TakeUniqueKey(key, successor->id, successor->extras().unique_window);
  Unpark(successor->id);
  return true;
}

void Lifecycle::RetakeUniqueKey(const StoredTask& task) {
  if (task.block == nullptr) return;
  const SlotExtras& extras = task.extras();
  if (extras.unique_key.empty()) return;
  WarnIfReplaceable(context_, task);
  if (extras.unique_window != 0 || extras.unique_waiting) return;
  const auto unique = ReadUniqueKey(task.lane.queue, extras.unique_key);
  if (!unique || !IsHeld(*unique)) {
    return TakeUniqueKey(context_.keys.Unique(task.lane.queue, extras.unique_key), task.id, 0);
  }
  const std::string_view type = context_.state.TypeName(task.type);
  warnings::Raise(context_, *context_.state.FindQueue(task.lane.queue), "shared-unique-key", type, [&] {
    return fmt::format(
        "task {} ({}) was redriven while task {} holds its unique key, so both run; cancel one of them, and delete "
        "superseded dead tasks before a redrive",
        task.id.ToString(), type, TaskId(unique->task_id()).ToString());
  });
}

}  // namespace penstock::broker

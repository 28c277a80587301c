// A newer task with the same unique key supersedes an older one. The older one cannot be redriven, and with replace or
// debounce it is not retried either.

#include <string>
#include <utility>

#include "broker/core/flows/retry.h"
#include "broker/core/lookup/key_index.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/unscoped_keys.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

std::string ReplacementReason(TaskId newer) {
  return fmt::format("superseded by task {}, which has the same unique key", newer.ToString());
}

}  // namespace

void Lifecycle::Supersede(TaskId older, TaskId newer, bool replaces) {
  if (Lease* lease = context_.state.FindLease(older)) {
    records::TaskRecord record = RecordOf(*lease);
    MakeExceptional(lease, &record);
    record.set_superseded_by(newer.value());
    record.set_replaced(replaces);
    return PutRecord(older, record);
  }
  const auto task = Load(older);
  if (!task.ok() && !absl::IsNotFound(task.status())) context_.Unreadable(task.status(), "task " + older.ToString());
  // A record would cost a task its place in its lane. If such a task dies, it looks for a newer one itself.
  if (!task.ok() || !task->record || !task->has_spec() || WasPurged(older)) return;
  task->record->set_superseded_by(newer.value());
  task->record->set_replaced(replaces);
  PutRecord(older, *task->record);
  if (replaces) CancelIfReplaced(older);
}

TaskId Lifecycle::FindNewerTask(const StoredTask& task, QueueId queue) {
  constexpr int kEntriesMax = 4'096;

  if (task.record && task.record->superseded_by() != 0) return TaskId(task.record->superseded_by());
  const std::string name = ScopedKeyOf(context_.state, task);
  if (name.empty()) return {};
  if (const auto unique = ReadUniqueKey(queue, name)) {
    const TaskId latest(unique->task_id());
    if (latest > task.id) return latest;
    // The key of RetireUnscopedKey knows no successor.
    const bool is_own = latest == task.id && !(unique->released() && unique->until() != 0);
    if (is_own) return SuccessorOf(*unique) ? TaskId(unique->successor_id()) : TaskId();
  }
  // No record would have told the task: it is from an earlier format, or never held the key.
  if (!context_.key_index_built) return {};
  const std::optional<KeyScope> own = ScopeOfName(name);
  TaskId newer;
  int entries = 0;
  const absl::Status scanned = lookup::VisitTasksWithKey(context_, queue, KeyOfName(name),
                                                         [&](TaskId other, const std::optional<KeyScope>& scope) {
                                                           if (other <= task.id || ++entries > kEntriesMax)
                                                             return false;
                                                           if ((scope ? scope : ScopeOf(other)) == own) newer = other;
                                                           return newer.empty();
                                                         });
  if (!scanned.ok()) context_.Unreadable(scanned, "the key index");
  return newer;
}

void Lifecycle::RetireUniqueKeyOf(const StoredTask& task, records::TaskRecord* record) {
  if (task.block == nullptr || task.extras().unique_key.empty()) return;
  record->set_superseded_by(FindNewerTask(task, task.lane.queue).value());
  RetireUniqueKey(task.lane.queue, task.id, task.extras().unique_key);
  if (record->superseded_by() == 0 && !IsScoped(task.extras().unique_key)) {
    RetireUnscopedKey(context_, *this, task, task.lane.queue);
  }
}

void Lifecycle::RetireUniqueKeyOf(const Lease& lease, records::TaskRecord* record) {
  const auto task = LoadRunning(lease, *record);
  task.ok() ? RetireUniqueKeyOf(*task, record) : context_.Unreadable(task.status(), "task " + lease.task.ToString());
}

absl::Status Lifecycle::CheckKeyAllowsRedrive(const StoredTask& task, QueueId queue) {
  if (const TaskId newer = FindNewerTask(task, queue); !newer.empty()) {
    return absl::FailedPreconditionError(
        fmt::format("task {0} is superseded by task {1}, which has the same unique key; to run it anyway, use penstock "
                    "task rerun {0}",
                    task.id.ToString(), newer.ToString()));
  }
  const std::string name = ScopedKeyOf(context_.state, task);
  if (name.empty()) return absl::OkStatus();
  TaskId holder = FindKeyHolder(queue, name);
  // A task without a scope can only take the key that all types and groups share.
  if (holder.empty() && task.extras().unique_key == KeyOfName(name)) holder = FindKeyHolder(queue, KeyOfName(name));
  if (holder.empty() || holder == task.id || !Unfinished(holder)) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("task {} holds the unique key of task {}; wait until it has finished, or cancel it",
                  holder.ToString(), task.id.ToString()));
}

Obsolete Lifecycle::FindObsolete(TaskId id) {
  // The redrive itself reports a task that cannot be read.
  auto task = Load(id);
  if (!task.ok() || !task->dead() || task->block == nullptr) return Obsolete::kNo;
  const bool expired = static_cast<DeadReason>(task->record->dead_reason()) == DeadReason::kExpired ||
                       (MayExpire(task->record.get()) && task->extras().expire_time <= context_.now.wall);
  for (; task.ok() && task->dead(); task = Load(TaskId(task->extras().parent.task))) {
    if (!FindNewerTask(*task, task->lane.queue).empty()) return Obsolete::kSuperseded;
    if (!flows::ReturnsToParent(*task)) break;
  }
  return expired ? Obsolete::kExpired : Obsolete::kNo;
}

// --- replace and debounce ---

TaskId Lifecycle::FindReplacement(const StoredTask& task, const records::TaskRecord& record, bool retryable) {
  if (record.has_steps() || (!retryable && record.attempt() == 0)) return {};
  if (record.replaced()) return TaskId(record.superseded_by());
  const auto unique = ReadUniqueKey(task.lane.queue, task.extras().unique_key);
  if (!unique || unique->task_id() != task.id.value() || !SuccessorOf(*unique)) return {};
  return TaskId(unique->successor_id());
}

bool Lifecycle::CancelIfReplaced(Lease* lease, const StoredTask& task, records::TaskRecord* record, bool retryable) {
  const TaskId newer = FindReplacement(task, *record, retryable);
  if (newer.empty()) return false;
  record->set_cancel_reason(ReplacementReason(newer));
  EndWithRecord(lease, std::move(*record), State::kCancelled, DeadReason::kNone);
  return true;
}

void Lifecycle::CancelIfReplaced(TaskId waiting) {
  if (context_.state.FindLease(waiting) != nullptr) return;
  const auto task = Load(waiting);
  if (!task.ok() || !task->record || !task->has_spec() || task->dead() || task->extras().unique_key.empty()) return;
  const TaskId newer = FindReplacement(*task, *task->record, task->state_until_due() == State::kRetryable);
  // LeaveLane fails for a task that was purged.
  if (newer.empty() || !LeaveLane(*task).ok()) return;
  EndWaiting(*task, State::kCancelled, DeadReason::kNone, ReplacementReason(newer));
}

}  // namespace penstock::broker

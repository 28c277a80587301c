#include "broker/core/tasks/unscoped_keys.h"

#include <string_view>

#include "broker/core/dead_letter/overview.h"
#include "broker/core/dead_letter/relocate.h"
#include "broker/storage/identifiers.h"
#include "common/status.h"

namespace penstock::broker {

std::string ScopedKeyOf(const CoreState& state, const Lifecycle::StoredTask& task) {
  // To SQS, a message that repeats a deduplication ID after the window is another message.
  if (task.block == nullptr || dead_letter::IsSqsMessage(task)) return "";
  if (IsScoped(task.extras().unique_key)) return std::string(task.extras().unique_key);
  const std::string_view key = FindUniqueKey(task.spec());
  return key.empty() ? "" : ScopedKey(key, state.TypeName(task.type), FindGroup(task.spec()));
}

void RetireUnscopedKey(CoreContext& context, Lifecycle& lifecycle, const Lifecycle::StoredTask& task, QueueId queue) {
  const std::string name = ScopedKeyOf(context.state, task);
  if (name.empty()) return;
  const auto taken = lifecycle.ReadUniqueKey(queue, name);
  if (taken && (!taken->released() || TaskId(taken->task_id()) > task.id)) return;
  if (taken && taken->task_id() != task.id.value()) {
    lifecycle.Supersede(TaskId(taken->task_id()), task.id, /*replaces=*/false);
  }
  records::UniqueRecord unique;
  unique.set_task_id(task.id.value());
  unique.set_released(true);
  unique.set_until(context.now.wall + context.state.FindQueue(queue)->settings.dead_retention);
  const std::string key = context.keys.Unique(queue, name);
  context.Put(Family::kIndex, key, unique);
  context.forgotten[BucketOf(unique.until())].push_back(key);
}

absl::Status MigrateFailedTask(CoreContext& context, Lifecycle& lifecycle, TaskId id,
                               const records::TaskRecord& record) {
  const auto state = static_cast<State>(record.state());
  const bool may_have_failed = state == State::kDead || (!IsFinal(state) && record.revision() != 0);
  if (!may_have_failed || record.has_dead_letter() || record.superseded_by() != 0) return absl::OkStatus();
  ASSIGN_OR_RETURN(const Lifecycle::StoredTask task, lifecycle.Load(id));
  if (task.block == nullptr || IsScoped(task.extras().unique_key)) return absl::OkStatus();
  const std::string source = dead_letter::SourceOf(task);
  if (source.empty() && !task.dead()) return absl::OkStatus();
  const QueueState* queue = source.empty() ? context.state.FindQueue(task.lane.queue) : context.state.FindQueue(source);
  if (queue == nullptr) return absl::OkStatus();
  if (const TaskId newer = lifecycle.FindNewerTask(task, queue->id); !newer.empty()) {
    lifecycle.Supersede(id, newer, /*replaces=*/false);
  } else {
    RetireUnscopedKey(context, lifecycle, task, queue->id);
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker

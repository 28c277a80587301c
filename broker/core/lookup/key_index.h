#ifndef PENSTOCK_BROKER_CORE_LOOKUP_KEY_INDEX_H_
#define PENSTOCK_BROKER_CORE_LOOKUP_KEY_INDEX_H_

// The key index lists every retained task by unique key and queue. See README.md.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "broker/core/state/core_context.h"
#include "broker/model/key_scope.h"

namespace penstock::broker::lookup {

// Keys in Family::kIndex.
using Entries = std::vector<std::string>;

// `spec` is the task's serialized TaskSpec or its identifiers. `record` is null if the task has none.
Entries EntriesOf(const Keys& keys, TaskId task, QueueId queue, std::string_view spec,
                  const records::TaskRecord* record);
Entries EntriesOf(const Keys& keys, const FinishedTask& task);
// Reads the spec unless the task is completed or cancelled.
absl::StatusOr<Entries> ReadEntries(CoreContext& context, TaskId task, const records::TaskRecord& record);

TaskId TaskOfEntry(std::string_view entry);

// For every enqueued task that MayHaveIdentifiers.
void IndexNewTask(CoreContext& context, TaskId id, QueueId queue, const NewTask& task);
void AddEntries(CoreContext& context, const Entries& entries, std::string_view type, std::string_view group);
// Readers of such entries look up the task's type and group.
void AddEntriesWithoutScope(CoreContext& context, const Entries& entries);
void RemoveEntries(CoreContext& context, const Entries& entries);
// Removes the entries when the history bucket ends.
void ExpireEntries(CoreContext& context, const Entries& entries, uint32_t bucket);

// Up to `limit` tasks with the key and an id below `before`, newest first. An empty `queue` means all queues. The
// result includes tasks that were dead-lettered from `queue`, and purged ones that the janitor has not removed yet.
// Unavailable: the index is still being built.
absl::StatusOr<std::vector<TaskId>> TasksWithKey(CoreContext& context, QueueId queue, std::string_view unique_key,
                                                 size_t limit, TaskId before = TaskId(UINT64_MAX));

// Visits the tasks with the key in one queue, newest first, until `visit` returns false. The scope is absent if the
// entry has none. Unavailable: as above. REQUIRES: `visit` writes nothing.
using VisitTask = absl::FunctionRef<bool(TaskId task, const std::optional<KeyScope>& scope)>;
absl::Status VisitTasksWithKey(CoreContext& context, QueueId queue, std::string_view unique_key, VisitTask visit);

}  // namespace penstock::broker::lookup

#endif  // PENSTOCK_BROKER_CORE_LOOKUP_KEY_INDEX_H_

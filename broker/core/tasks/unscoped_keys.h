#ifndef PENSTOCK_BROKER_CORE_TASKS_UNSCOPED_KEYS_H_
#define PENSTOCK_BROKER_CORE_TASKS_UNSCOPED_KEYS_H_

// Before format 7, a task stored its unique key without a scope, and left nothing under that key when it died. Such a
// task gets a released key with its scope, through which a newer task supersedes it. The key expires by itself.

#include <string>

#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker {

// The name of the task's current or former unique key, with its scope; empty: none.
std::string ScopedKeyOf(const CoreState& state, const Lifecycle::StoredTask& task);

// For a task that dies in `queue` or is dead-lettered from it.
void RetireUnscopedKey(CoreContext& context, Lifecycle& lifecycle, const Lifecycle::StoredTask& task, QueueId queue);

// For any stored record: marks a dead or dead-lettered task of an earlier format as superseded, or retires its key.
// REQUIRES: the key index is built.
absl::Status MigrateFailedTask(CoreContext& context, Lifecycle& lifecycle, TaskId id,
                               const records::TaskRecord& record);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_UNSCOPED_KEYS_H_

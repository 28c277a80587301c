#ifndef PENSTOCK_BROKER_CORE_RELEASES_CHILDREN_H_
#define PENSTOCK_BROKER_CORE_RELEASES_CHILDREN_H_

// Children and deferred tasks that share the release of their workflow.

#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/core/flows/env.h"

namespace penstock::broker {
struct Session;
}  // namespace penstock::broker

namespace penstock::broker::releases {

// Implements Env::release_handles.
bool Handles(const Session& worker, std::string_view queue, std::string_view type, std::string_view labels);

// Gives Env::inheriting_children the release of their parent, if it has one.
absl::Status PinChildren(flows::Env& env, TaskId parent);

// The descendants that move with the task. FailedPrecondition if they are too many for one commit.
absl::StatusOr<std::vector<TaskId>> FindPinnedDescendants(flows::Env& env, const Lifecycle::StoredTask& task);

// Skips the tasks that were purged or deleted.
absl::Status PinTasks(flows::Env& env, const std::vector<TaskId>& tasks, std::string_view release);

}  // namespace penstock::broker::releases

#endif  // PENSTOCK_BROKER_CORE_RELEASES_CHILDREN_H_

#ifndef PENSTOCK_WORKER_TESTING_BACKLOG_H_
#define PENSTOCK_WORKER_TESTING_BACKLOG_H_

#include <string>
#include <vector>

#include "client/client.h"

namespace penstock::test_support {

// What the unfinished tasks are waiting for, according to a broker whose clock stands still.
struct Backlog {
  // Describes a task that is running or about to continue. If it is set, the other fields are incomplete.
  std::string busy = {};
  // Describes a task that is due and that no connected worker can run.
  std::string unhandled = {};
  // When the first task continues that waits only for time to pass.
  absl::Time next_due = absl::InfiniteFuture();
  // The first of all timers, including signal timeouts and schedules.
  absl::Time next_timer = absl::InfiniteFuture();
};

absl::StatusOr<Backlog> ReadBacklog(Client& client, absl::Time now, const std::vector<std::string>& external_types);

// Applies the filter to all queues. Returns the tasks oldest first.
absl::StatusOr<std::vector<TaskInfo>> ListAllTasks(Client& client, TaskFilter filter);

}  // namespace penstock::test_support

#endif  // PENSTOCK_WORKER_TESTING_BACKLOG_H_

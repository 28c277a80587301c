#ifndef PENSTOCK_CLIENT_MANY_WAIT_ALL_H_
#define PENSTOCK_CLIENT_MANY_WAIT_ALL_H_

#include <vector>

#include "client/grpc_calls.h"

namespace penstock::many_tasks {

// Client::WaitTasks. `calls` should use a connection for long calls.
absl::StatusOr<std::vector<absl::StatusOr<TaskInfo>>> WaitTasks(GrpcCalls& calls, const std::vector<TaskRef>& tasks,
                                                                absl::Duration timeout);

// The error of a wait that has timed out before `task` finished.
absl::Status WaitTimedOut(const TaskRef& task);

}  // namespace penstock::many_tasks

#endif  // PENSTOCK_CLIENT_MANY_WAIT_ALL_H_

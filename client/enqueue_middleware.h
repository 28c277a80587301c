#ifndef PENSTOCK_CLIENT_ENQUEUE_MIDDLEWARE_H_
#define PENSTOCK_CLIENT_ENQUEUE_MIDDLEWARE_H_

#include <functional>

#include "absl/status/status.h"

namespace penstock {

struct NewTask;  // client/task.h

// Changes a task before it is enqueued, or fails the call by returning an error. Runs once per task on the calling
// thread, so it must be thread-safe. Headers that it sets on a graph also reach the graph's steps. The tasks of
// schedules bypass it.
using EnqueueMiddleware = std::function<absl::Status(NewTask& task)>;

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_ENQUEUE_MIDDLEWARE_H_

#ifndef PENSTOCK_CLIENT_MIDDLEWARE_APPLY_H_
#define PENSTOCK_CLIENT_MIDDLEWARE_APPLY_H_

// Runs enqueue middleware.

#include <span>

#include "absl/status/status.h"
#include "client/enqueue_middleware.h"
#include "client/task.h"

namespace penstock::enqueue_chain {

using Chain = std::span<const EnqueueMiddleware>;

absl::Status Apply(Chain chain, NewTask& task);
// An error names the task's index.
absl::Status ApplyToAll(Chain chain, std::span<NewTask> tasks);

}  // namespace penstock::enqueue_chain

#endif  // PENSTOCK_CLIENT_MIDDLEWARE_APPLY_H_

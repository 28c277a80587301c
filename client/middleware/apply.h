#ifndef PENSTOCK_CLIENT_MIDDLEWARE_APPLY_H_
#define PENSTOCK_CLIENT_MIDDLEWARE_APPLY_H_

// Runs enqueue middleware, and warns about tasks that bypass it.

#include <map>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "client/enqueue_middleware.h"
#include "client/task.h"

namespace penstock::enqueue_chain {

using Chain = std::span<const EnqueueMiddleware>;

absl::Status Apply(Chain chain, NewTask& task);
// An error names the task's index.
absl::Status ApplyToAll(Chain chain, std::span<NewTask> tasks);

// Warns if the task lacks a group or headers, although middleware in this process has added those to other tasks.
void WarnIfSkipped(const NewTask& task, std::string_view subject, std::string_view message);
// Like WarnIfSkipped, but also warns when middleware first adds those later. A worker starts before its first enqueue.
void WatchPeriodicTask(const std::string& schedule, const NewTask& task);

struct Parent {
  std::string_view type;
  const std::map<std::string, std::string>& headers;
  std::string_view group = {};  // empty if the task inherits it
};

// For a follow-up task or a child. Without middleware, warns if it lacks what middleware may have given its parent.
absl::Status ApplyInHandler(Chain chain, const Parent& parent, NewTask& task);

}  // namespace penstock::enqueue_chain

#endif  // PENSTOCK_CLIENT_MIDDLEWARE_APPLY_H_

#ifndef PENSTOCK_WORKER_FAILURE_LOG_H_
#define PENSTOCK_WORKER_FAILURE_LOG_H_

#include <string_view>

#include "common/task_id.h"
#include "worker/outcome.h"

namespace penstock {

// What the worker's log says about an attempt. The strings outlive it.
struct AttemptLabel {
  std::string_view queue = {};
  std::string_view type = {};
  int attempt = 1;
  int max_attempts = 1;
};

// What becomes of a task after a failed attempt.
enum class AfterFailure { kRetry, kDead, kUnknown };

void LogFailedAttempt(TaskId task, const AttemptLabel& label, const HandlerError& error, AfterFailure next);
void LogStoppedWorkflow(TaskId task, const AttemptLabel& label, const HandlerError& error);

}  // namespace penstock

#endif  // PENSTOCK_WORKER_FAILURE_LOG_H_

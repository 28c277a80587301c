#include "worker/failure_log.h"

#include "common/logging.h"

namespace penstock {

void LogFailedAttempt(TaskId task, const AttemptLabel& label, const HandlerError& error, AfterFailure next) {
  const char* const next_name = next == AfterFailure::kRetry  ? "retry"
                                : next == AfterFailure::kDead ? "dead"
                                                              : "unknown";
  LogFor("worker").log(
      next == AfterFailure::kDead ? spdlog::level::err : spdlog::level::warn,
      "attempt failed task={} queue={} type={} attempt={} max_attempts={} next={} error_type=\"{}\" error=\"{}\"",
      task.ToString(), label.queue, label.type, label.attempt, label.max_attempts, next_name, error.type,
      error.message);
}

void LogStoppedWorkflow(TaskId task, const AttemptLabel& label, const HandlerError& error) {
  LogFor("worker").error("workflow stopped task={} queue={} type={} error=\"{}\"", task.ToString(), label.queue,
                         label.type, error.message);
}

}  // namespace penstock

#ifndef PENSTOCK_WORKER_HOOKS_HOOKS_H_
#define PENSTOCK_WORKER_HOOKS_HOOKS_H_

#include <functional>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/task_id.h"

namespace penstock {

struct HandlerError;  // worker/outcome.h
struct TaskDelivery;  // worker/task_context.h

// Optional callbacks of a worker. An exception in on_start fails the start; one in another hook is logged.
struct WorkerHooks {
  // Runs on background threads, concurrently for different attempts. Stop waits for these hooks for the rest of
  // drain_grace, but at least 5 s, and then leaves them behind like handlers that do not return.
  using FailureHook = std::function<void(const TaskDelivery& task, const HandlerError& error)>;

  // Runs before the worker connects. An error fails the start. Stop, Drain and a signal during Run request a stop.
  std::function<absl::Status(std::stop_token)> on_start = {};
  // Runs once after the worker has drained, before Stop and Run return.
  std::function<void()> on_stop = {};
  // Runs after each failed attempt, including rejections and run timeouts.
  FailureHook on_failed = {};
  // Runs in one worker for each task of its queues and types that becomes dead, whatever the cause. It follows
  // on_failed if an attempt of this worker was the cause.
  FailureHook on_dead = {};
};

// Describes a dead task; see docs/guides/events.md.
struct DeadEvent {
  std::string id = {};  // of the event, for deduplication
  TaskId task_id = {};
  std::string queue = {};
  std::string type = {};
  int attempts = 0;
  std::vector<std::string> tags = {};
  std::string unique_key = {};
  std::string key = {};
  std::string group = {};
  std::string dead_reason = {};  // such as "rejected" or "expired"
  std::string error_type = {};   // of the last attempt, if that failed
  std::string error_message = {};
  std::string dead_letter_queue = {};
};

using DeadEventHook = std::function<absl::Status(const DeadEvent& event)>;

}  // namespace penstock

#endif  // PENSTOCK_WORKER_HOOKS_HOOKS_H_

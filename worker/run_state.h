#ifndef PENSTOCK_WORKER_RUN_STATE_H_
#define PENSTOCK_WORKER_RUN_STATE_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>

#include "common/mutex.h"
#include "worker/follow_ups.h"
#include "worker/output/costs.h"
#include "worker/output/writer.h"
#include "worker/steps/journal.h"
#include "worker/task_context.h"

namespace penstock {

// The state of one run, which the executor shares with all copies of its context.
struct TaskContext::Shared {
  mutable Mutex mu;
  mutable CondVar changed;
  CancelReason reason ABSL_GUARDED_BY(mu) = CancelReason::kNone;
  std::atomic<bool> returned = false;            // the handler has, but the run may still be flushing
  bool interrupted ABSL_GUARDED_BY(mu) = false;  // a shutdown asked the handler to stop before it returned
  bool ended ABSL_GUARDED_BY(mu) = false;
  int attaching ABSL_GUARDED_BY(mu) = 0;  // calls of Attach under way
  // These are created on first use.
  std::optional<std::stop_source> stop ABSL_GUARDED_BY(mu);
  std::shared_ptr<FollowUps> follow_ups ABSL_GUARDED_BY(mu);
  std::unique_ptr<steps::Journal> journal ABSL_GUARDED_BY(mu);
  std::shared_ptr<worker_output::Writer> output ABSL_GUARDED_BY(mu);
  std::shared_ptr<worker_output::RunCosts> costs ABSL_GUARDED_BY(mu);
  std::optional<SavedCheckpoint> checkpoint ABSL_GUARDED_BY(mu);  // the latest one, until there is output
  size_t stored_follow_ups ABSL_GUARDED_BY(mu) = 0;               // with the latest checkpoint
  std::atomic<int64_t> restarted_deadline_nanos = 0;  // by ElapsedNow; 0: no step has restarted the run timeout
  const pid_t handler_thread = steps::CurrentThreadId();
  TaskContext* context = nullptr;  // the original, which outlives any copies that the handler makes
};

// Null until the first step.
inline steps::Journal* JournalOf(TaskContext::Shared& run) {
  MutexLock lock(run.mu);
  return run.journal.get();
}

// Null until the first item.
inline worker_output::Writer* OutputWriterOf(TaskContext::Shared& run) {
  MutexLock lock(run.mu);
  return run.output.get();
}

// Waits until the broker has stored the run's latest checkpoint, if there is one.
absl::Status FlushCheckpoint(const std::shared_ptr<TaskContext::Shared>& run, const TaskDelivery& task,
                             TaskContext::Sink& sink);

// Runs the handler's stop callbacks.
void CancelRun(TaskContext::Shared* run, CancelReason reason);

}  // namespace penstock

#endif  // PENSTOCK_WORKER_RUN_STATE_H_

#ifndef PENSTOCK_BROKER_CORE_DEAD_LETTER_MOVER_H_
#define PENSTOCK_BROKER_CORE_DEAD_LETTER_MOVER_H_

#include <cstddef>
#include <optional>
#include <vector>

#include "broker/core/dispatch/deliverer.h"
#include "broker/core/flows/env.h"
#include "broker/core/tasks/enqueuer.h"

namespace penstock::broker::dead_letter {

// Executes MoveTaskCommand: deletes a waiting task and enqueues its copy in another queue, in one commit.
//
//   NotFound, FailedPrecondition       this task cannot be moved, or another holds its unique key in the target
//   ResourceExhausted                  the target is full
//   InvalidArgument, PermissionDenied  the target is unusable
class Mover {
 public:
  Mover(flows::Env& env, Deliverer& deliverer) : env_(env), deliverer_(deliverer) {}

  void Apply(const MoveTaskCommand& command);

 private:
  absl::StatusOr<MoveReply> Move(const MoveTaskCommand& command, TaskId id);
  absl::StatusOr<Lifecycle::StoredTask> LoadMovable(TaskId task);
  std::optional<TaskId> FirstWaiting(Lane* lane);
  absl::StatusOr<const QueueState*> FindTarget(const MoveTaskCommand& command, const std::string& name);
  absl::StatusOr<MoveReply> Replace(const MoveTaskCommand& command, const Lifecycle::StoredTask& task);
  // Deletes the task, and enqueues its one copy with its checkpoint, unread signals and blocked FIFO key.
  absl::Status Exchange(const Lifecycle::StoredTask& task, const std::vector<NewTask>& copies);

  flows::Env& env_;
  CoreContext& context_ = env_.context;
  Lifecycle& lifecycle_ = env_.lifecycle;
  Deliverer& deliverer_;
  size_t moved_bytes_ = 0;
};

}  // namespace penstock::broker::dead_letter

#endif  // PENSTOCK_BROKER_CORE_DEAD_LETTER_MOVER_H_

#include "broker/core/releases/pins.h"

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/core/flows/compensation.h"
#include "broker/core/releases/children.h"
#include "broker/core/releases/types.h"
#include "broker/model/release.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::releases {
namespace {

absl::Status CheckMovable(flows::Env& env, const Lifecycle::StoredTask& task, const SetReleaseCommand& command) {
  const State state = task.record ? static_cast<State>(task.record->state()) : State::kAvailable;
  if (state == State::kCompleted || state == State::kCancelled) {
    return absl::FailedPreconditionError("the task is finished");
  }
  if (env.context.state.IsGraph(task.type)) {
    return absl::FailedPreconditionError("a graph has no release, because the broker runs it");
  }
  if (!task.record || !(task.record->has_steps() || env.context.state.IsStartedHandler(task.type))) {
    return absl::FailedPreconditionError("the task has stored no step, so a worker of any release may run it");
  }
  if (command.revision && *command.revision != task.record->revision()) {
    return absl::AbortedError(fmt::format("the task is at revision {}, not {}: it was modified concurrently",
                                          task.record->revision(), *command.revision));
  }
  if (!command.redrive) return absl::OkStatus();
  if (!task.dead()) return absl::FailedPreconditionError("the task is not dead; update it without retry");
  return flows::CheckRetry(env, task.id);
}

}  // namespace

absl::StatusOr<TypeId> StartedType(flows::Env& env, QueueId queue, TypeId type, std::string_view release) {
  CoreState& state = env.context.state;
  const std::string name(state.TypeName(type));
  const std::string labels = StartedLabels(state.TypeLabels(type), release);
  if (release.empty()) return env.enqueuer.TypeFor(name, labels, state.FindQueue(queue)->name);
  // The other half of the IDs is left to the types that limits.types counts.
  constexpr uint32_t kPinnedIdsEnd = 1U << (kPrecedenceShift - 1);
  if (state.next().type >= kPinnedIdsEnd && state.FindType(name, labels).empty()) {
    return absl::ResourceExhaustedError("too many releases are in use; move their workflows to fewer releases");
  }
  return PinnedType(env.context, type, release);
}

absl::StatusOr<TypeId> TypeAtStep(flows::Env& env, const Lease& lease) {
  if (env.context.state.IsStartedHandler(lease.type)) return RegisteredType(lease.type);
  return StartedType(env, lease.queue, lease.type, env.release_of_worker(lease));
}

absl::StatusOr<UpdateReply> SetRelease(flows::Env& env, const SetReleaseCommand& command) {
  ASSIGN_OR_RETURN(Lifecycle::StoredTask task, env.lifecycle.LoadUnfinished(command.task));
  RETURN_IF_ERROR(CheckMovable(env, task, command));
  ASSIGN_OR_RETURN(const std::vector<TaskId> descendants, FindPinnedDescendants(env, task));
  ASSIGN_OR_RETURN(const TypeId type, StartedType(env, task.lane.queue, task.type, command.release));
  const uint32_t revision = task.record->revision();
  ASSIGN_OR_RETURN(const Time due, env.lifecycle.Repin(std::move(task), type, command.redrive));
  env.context.effects.needs_sync = true;
  RETURN_IF_ERROR(PinTasks(env, descendants, command.release));
  return UpdateReply{revision, due >= flows::kIndefinite ? 0 : due};
}

}  // namespace penstock::broker::releases

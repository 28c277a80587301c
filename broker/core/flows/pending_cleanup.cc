#include "broker/core/flows/pending_cleanup.h"

#include <string>
#include <string_view>
#include <vector>

#include "broker/core/state/lane_head.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

// Bounds how long one purge occupies the core.
constexpr size_t kMaxCheckedWorkflows = 20'000;

bool IsPendingCleanup(const Flow& flow, int number) {
  const StepRecord& step = flow.journal.steps(number);
  const records::JournalRecord::Ending& ending = flow.journal.ending();
  if (IsDeferred(step)) {
    return IsRunning(step) || (IsRegistered(step) && static_cast<State>(ending.state()) != State::kCompleted);
  }
  if (!flow.definition->graph || HasEnded(step)) return false;
  const v1::WorkflowStep::When when = flow.definition->spec.workflow().steps(number).when();
  if (when != v1::WorkflowStep::WHEN_FAILURE) return when == v1::WorkflowStep::WHEN_ALWAYS;
  return flow.journal.has_ending() ? HasTimedOut(flow) : IsRunning(step);
}

// Null if the task is no workflow, or is gone. A workflow with a corrupt journal cannot clean up, so it counts as none.
absl::StatusOr<const Flow*> LoadStartedWorkflow(Env& env, TaskId id) {
  const auto task = env.lifecycle.Load(id);
  if (task.ok() && !(task->record && task->record->has_steps() && env.lifecycle.Unfinished(id))) return nullptr;
  const absl::StatusOr<Flow*> flow = task.ok() ? env.Define(*task) : task.status();
  if (absl::IsNotFound(flow.status()) || absl::IsDataLoss(flow.status())) return nullptr;
  return flow;
}

absl::Status CheckOwnCleanup(const Flow& flow) {
  for (int number = 0; number < flow.journal.steps_size(); ++number) {
    if (!IsPendingCleanup(flow, number)) continue;
    const StepRecord& step = flow.journal.steps(number);
    const bool begun = flow.journal.has_ending() || IsRunning(step);
    const std::string remedy =
        begun ? "wait until the workflow has ended, or stop the step's task with `penstock task cancel`"
              : fmt::format("use `penstock workflow cancel {}`, and wait until it has ended", flow.id.ToString());
    return absl::FailedPreconditionError(fmt::format("deleting workflow {} would skip its cleanup step {}; {}",
                                                     flow.id.ToString(), step.name(), remedy));
  }
  return absl::OkStatus();
}

absl::Status CheckIsNoCleanupTask(Env& env, TaskId id, const ParentLink& link) {
  ASSIGN_OR_RETURN(const Flow* parent, LoadStartedWorkflow(env, TaskId(link.task)));
  for (int number = 0; parent != nullptr && number < parent->journal.steps_size(); ++number) {
    const StepRecord& step = parent->journal.steps(number);
    if (step.id() != link.step || !IsPendingCleanup(*parent, number) || !env.lifecycle.Unfinished(id)) continue;
    return absl::FailedPreconditionError(
        fmt::format("deleting task {0} would skip the cleanup step {1} of workflow {2}; wait until it has ended, or "
                    "use `penstock task cancel {0}`",
                    id.ToString(), step.name(), parent->id.ToString()));
  }
  return absl::OkStatus();
}

// A started workflow has a timer of its own, in the lane of its FIFO key or in one with kStartedPrecedence.
absl::Status AddWorkflowsOfLane(CoreContext& context, const Lane& lane, std::vector<TaskId>* workflows) {
  if (lane.timed_count() == 0) return absl::OkStatus();
  if (!lane.key.fifo && context.state.PrecedenceOf(lane.key.type) != kStartedPrecedence) return absl::OkStatus();
  return context.commit.Scan(Family::kIndex, context.keys.FirstOfLane('T', lane.id),
                             context.keys.PastLane('T', lane.id), [&](std::string_view key, std::string_view value) {
                               uint32_t count = 0;
                               TimerKind kind = TimerKind::kBlocked;
                               const auto body = OpenValue(key, value);
                               if (body.ok() && DecodeTimer(*body, &count, &kind) && kind == TimerKind::kScheduled)
                                 return true;
                               const TaskId task = ParseTimerKey(key).task;
                               const auto record = GetRecord<records::TaskRecord>(context.commit, Family::kTasks,
                                                                                  context.keys.TaskRecord(task));
                               // An unreadable record is left to LoadStartedWorkflow.
                               if (!record.ok() || record->has_steps()) workflows->push_back(task);
                               return workflows->size() <= kMaxCheckedWorkflows;
                             });
}

}  // namespace

absl::Status CheckNoPendingCleanup(Env& env, TaskId id) {
  const auto task = env.lifecycle.Load(id);
  if (!task.ok() || task->block == nullptr) return absl::OkStatus();  // the deletion reports an error
  if (const ParentLink link = task->extras().parent; link.task != 0) {
    RETURN_IF_ERROR(CheckIsNoCleanupTask(env, id, link));
  }
  if (!task->record || !task->record->has_steps()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const Flow* flow, LoadStartedWorkflow(env, id));
  return flow != nullptr ? CheckOwnCleanup(*flow) : absl::OkStatus();
}

absl::Status CheckNoPendingCleanup(Env& env, const QueueCommand& command) {
  CoreState& state = env.context.state;
  const bool purges = command.verb == QueueVerb::kPurge || (command.verb == QueueVerb::kDelete && command.force);
  const QueueState* queue = purges ? state.FindQueue(command.queue) : nullptr;
  if (queue == nullptr || !state.has_labelled_types()) return absl::OkStatus();
  std::vector<TaskId> workflows;
  for (const LaneId lane : queue->lanes) {
    RETURN_IF_ERROR(AddWorkflowsOfLane(env.context, *state.FindLane(lane), &workflows));
    if (workflows.size() <= kMaxCheckedWorkflows) continue;
    return absl::FailedPreconditionError(
        fmt::format("queue {0} has more than {1} started workflows, too many to check for cleanup steps at once; "
                    "first use `penstock bulk cancel --queue {0}` or `penstock bulk delete --queue {0}`",
                    queue->name, kMaxCheckedWorkflows));
  }
  const auto& leases = state.pull_leases().by_position();
  for (auto lease = leases.lower_bound({queue->id, SessionNumber(), FencingToken()});
       command.end_pull_leases && lease != leases.end() && std::get<QueueId>(lease->first) == queue->id; ++lease) {
    if (state.FindLease(lease->second)->exceptional) workflows.push_back(lease->second);
  }
  for (const TaskId id : workflows) {
    ASSIGN_OR_RETURN(const Flow* flow, LoadStartedWorkflow(env, id));
    if (flow != nullptr) RETURN_IF_ERROR(CheckOwnCleanup(*flow));
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::flows

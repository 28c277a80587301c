#include "broker/core/lookup/key_queries.h"

#include <vector>

#include "broker/core/flows/signals.h"
#include "broker/core/lookup/key_index.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::lookup {
namespace {

constexpr size_t kTasksPerKeyQuery = 64;

absl::StatusOr<QueueId> FindQueueId(CoreContext& context, const std::string& name) {
  const QueueState* queue = context.state.FindQueue(name);
  if (queue == nullptr) return absl::NotFoundError(fmt::format("queue {} not found", name));
  return queue->id;
}

absl::StatusOr<TaskId> SelectTask(CoreContext& context, Lifecycle& lifecycle, const ResolveKeyCommand& command) {
  ASSIGN_OR_RETURN(const QueueId queue, FindQueueId(context, command.queue));
  if (const auto unique = lifecycle.ReadUniqueKey(queue, command.unique_key); unique && lifecycle.IsHeld(*unique)) {
    // A window can outlast the retention of its task.
    const TaskId holder(unique->task_id());
    if (unique->until() == 0 || lifecycle.Unfinished(holder) || lifecycle.FinishedUnder(holder)) return holder;
  }
  TaskId task(UINT64_MAX);
  for (size_t purged = 0; purged < kTasksPerKeyQuery; ++purged) {
    ASSIGN_OR_RETURN(const std::vector<TaskId> next, TasksWithKey(context, queue, command.unique_key, 1, task));
    if (next.empty()) {
      return absl::NotFoundError(fmt::format(
          "no task with this unique key was found in queue {}; it may have finished and passed its retention period",
          command.queue));
    }
    task = next.front();
    if (context.state.purged_lanes().empty() || !lifecycle.WasPurged(task)) return task;
  }
  return absl::UnavailableError("the broker is still removing purged tasks with this unique key; retry later");
}

}  // namespace

absl::StatusOr<ResolveKeyReply> ResolveKey(flows::Env& env, const ResolveKeyCommand& command) {
  const auto select = [&] { return SelectTask(env.context, env.lifecycle, command); };
  const RequestId id = {command.request, NameHash(command.queue + ',' + command.unique_key)};
  ASSIGN_OR_RETURN(const TaskId task, command.request == 0 ? select() : flows::StoreOnce(env, id, 0, select));
  return ResolveKeyReply{task};
}

absl::StatusOr<ListByKeyReply> ListByKey(CoreContext& context, Queries& queries, const ListByKeyCommand& command) {
  QueueId queue;
  if (!command.queue.empty()) {
    ASSIGN_OR_RETURN(queue, FindQueueId(context, command.queue));
  }
  ASSIGN_OR_RETURN(const std::vector<TaskId> tasks,
                   TasksWithKey(context, queue, command.unique_key, kTasksPerKeyQuery, command.before));
  ListByKeyReply reply;
  reply.more = tasks.size() == kTasksPerKeyQuery;
  for (const TaskId task : tasks) {
    if (!context.options.paused) context.commit.Settle(Family::kTasks, context.keys.TaskRecord(task));
    reply.tasks.push_back(queries.Snapshot(task));
    reply.tasks.back().waiting_reason.clear();  // as in other lists
  }
  return reply;
}

std::string WarnOfSuccessor(Lifecycle& lifecycle, const Lifecycle::StoredTask& task) {
  if (task.block == nullptr || task.extras().unique_key.empty()) return "";
  const auto unique = lifecycle.ReadUniqueKey(task.lane.queue, task.extras().unique_key);
  if (!unique || unique->task_id() != task.id.value() || !lifecycle.SuccessorOf(*unique)) return "";
  return fmt::format("task {} has the same unique key and will still run; cancel it too if it should not",
                     TaskId(unique->successor_id()).ToString());
}

}  // namespace penstock::broker::lookup

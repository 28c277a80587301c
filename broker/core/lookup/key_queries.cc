#include "broker/core/lookup/key_queries.h"

#include <algorithm>
#include <map>
#include <vector>

#include "broker/core/flows/signals.h"
#include "broker/core/lookup/key_index.h"
#include "broker/core/state/format_boundary.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::lookup {
namespace {

constexpr size_t kTasksPerKeyQuery = 64;

absl::StatusOr<QueueId> FindQueueId(CoreContext& context, const std::string& name) {
  const QueueState* queue = context.state.FindQueue(name);
  if (queue == nullptr) return absl::NotFoundError(fmt::format("queue {} not found", name));
  return queue->id;
}

// The first task that was found of each type and group. All tasks of format 6 shared their key, so they count as one.
class Matches {
 public:
  explicit Matches(CoreContext& context) : context_(context) {}

  bool empty() const { return tasks_.empty(); }
  bool full() const { return tasks_.size() > kScopesNamed; }
  // A task of unknown scope is selected only if there is no other.
  bool Has(const std::optional<KeyScope>& scope) const { return scope ? tasks_.contains(*scope) : !unknown_.empty(); }
  void Add(TaskId task, const std::optional<KeyScope>& scope) {
    if (Has(scope)) return;
    const auto is_earlier = [this](const auto& match) { return PredatesFormat7(context_, match.second); };
    if (scope && !empty() && PredatesFormat7(context_, task) && std::ranges::any_of(tasks_, is_earlier)) return;
    (scope ? tasks_[*scope] : unknown_) = task;
  }

  // Empty: there is none.
  absl::StatusOr<TaskId> Sole(std::string_view queue) const {
    if (tasks_.size() <= 1) return empty() ? unknown_ : tasks_.begin()->second;
    std::vector<std::string> names;
    for (const auto& [scope, task] : tasks_) {
      names.push_back(names.size() == kScopesNamed ? "and others"
                      : scope.group.empty()        ? fmt::format("type {} without a group", scope.type)
                                                   : fmt::format("type {} in group {}", scope.type, scope.group));
    }
    return absl::FailedPreconditionError(
        fmt::format("the unique key is ambiguous in queue {}: {}; choose one by its type and group (--type, --group)",
                    queue, fmt::join(names, ", ")));
  }

 private:
  static constexpr size_t kScopesNamed = 5;
  CoreContext& context_;
  std::map<KeyScope, TaskId> tasks_;
  TaskId unknown_;
};

absl::Status AddRetainedTasks(flows::Env& env, QueueId queue, const ResolveKeyCommand& command, Matches* matches) {
  // In index entries. Reading a task costs as much as many of them.
  constexpr int kCostToFind = 100'000;
  constexpr int kCostToCompare = 1'024;
  constexpr int kReadCost = 32;

  int cost = 0;
  size_t purged = 0;
  const auto visit = [&](TaskId task, const std::optional<KeyScope>& indexed) {
    cost += indexed ? 1 : kReadCost;
    const std::optional<KeyScope> scope = indexed ? indexed : env.lifecycle.ScopeOf(task);
    if ((!scope || command.scope.Matches(*scope)) && !matches->Has(scope)) {
      if (!env.context.state.purged_lanes().empty() && env.lifecycle.WasPurged(task)) {
        ++purged;
      } else {
        matches->Add(task, scope);
      }
    }
    if (purged == kTasksPerKeyQuery) return false;
    return matches->empty() ? cost < kCostToFind : !command.scope.exact() && !matches->full() && cost < kCostToCompare;
  };
  RETURN_IF_ERROR(VisitTasksWithKey(env.context, queue, command.unique_key, visit));
  if (!matches->empty()) return absl::OkStatus();
  if (purged == kTasksPerKeyQuery) {
    return absl::UnavailableError("the broker is still removing purged tasks with this unique key; retry later");
  }
  if (cost < kCostToFind) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "too many tasks of other types or groups have this unique key; list the tasks by key, type and group instead");
}

absl::StatusOr<TaskId> SelectTask(flows::Env& env, const ResolveKeyCommand& command) {
  ASSIGN_OR_RETURN(const QueueId queue, FindQueueId(env.context, command.queue));
  Lifecycle& lifecycle = env.lifecycle;
  Matches matches(env.context);
  bool held = false;
  RETURN_IF_ERROR(VisitKeys(env, queue, command.unique_key, command.scope, [&](const StoredKey& key) {
    // A window can outlast the retention of its task.
    const TaskId holder(key.record.task_id());
    if (lifecycle.IsHeld(key.record) &&
        (key.record.until() == 0 || lifecycle.Unfinished(holder) || lifecycle.FinishedUnder(holder))) {
      const auto successor = lifecycle.SuccessorOf(key.record);
      matches.Add(successor ? successor->id : holder, key.scope);
      held = true;
    }
    return !matches.full();
  }));
  if (!held || (env.context.key_index_built && !command.scope.exact())) {
    RETURN_IF_ERROR(AddRetainedTasks(env, queue, command, &matches));
  }
  ASSIGN_OR_RETURN(const TaskId task, matches.Sole(command.queue));
  if (!task.empty()) return task;
  return absl::NotFoundError(fmt::format(
      "no task with this unique key was found in queue {}; it may have finished and passed its retention period",
      command.queue));
}

}  // namespace

absl::Status VisitKeys(flows::Env& env, QueueId queue, std::string_view unique_key, const ScopeFilter& filter,
                       absl::FunctionRef<bool(const StoredKey&)> visit) {
  CoreContext& context = env.context;
  std::string begin = context.keys.Unique(queue, unique_key);
  const auto unscoped = GetRecord<records::UniqueRecord>(context.commit, Family::kIndex, begin);
  if (!absl::IsNotFound(unscoped.status())) RETURN_IF_ERROR(unscoped.status());

  begin += kScopeSeparator;
  if (!filter.type.empty()) begin += filter.type + kScopeSeparator + filter.group.value_or("");
  absl::Status status;
  bool more = true;
  const auto visit_scoped = [&](std::string_view key, std::string_view value) {
    const std::string_view name = Keys::NameOfUnique(key);
    const std::optional<KeyScope> scope = ScopeOfName(name);
    if (!scope || !filter.Matches(*scope)) return true;
    const auto record = OpenRecord<records::UniqueRecord>(key, value);
    status = record.status();
    more = record.ok() && visit({std::string(name), *record, scope});
    return more;
  };
  RETURN_IF_ERROR(
      context.commit.Scan(Family::kIndex, begin, begin + (filter.exact() ? '\0' : kScopeSeparator), visit_scoped));
  if (!more || !unscoped.ok()) return status;
  const std::optional<KeyScope> scope = env.lifecycle.ScopeOf(TaskId(unscoped->task_id()));
  if (!scope || filter.Matches(*scope)) visit({std::string(unique_key), *unscoped, scope});
  return absl::OkStatus();
}

absl::StatusOr<TaskId> FindSoleHolder(flows::Env& env, const QueueState& queue, std::string_view unique_key,
                                      const ScopeFilter& filter) {
  Matches unfinished(env.context);
  TaskId finished;
  RETURN_IF_ERROR(VisitKeys(env, queue.id, unique_key, filter, [&](const StoredKey& key) {
    if (!env.lifecycle.IsHeld(key.record)) return true;
    const TaskId holder(key.record.task_id());
    if (env.lifecycle.Unfinished(holder)) {
      unfinished.Add(holder, key.scope);
    } else {
      finished = holder;
    }
    return !unfinished.full();
  }));
  ASSIGN_OR_RETURN(const TaskId holder, unfinished.Sole(queue.name));
  return holder.empty() ? finished : holder;
}

absl::StatusOr<ResolveKeyReply> ResolveKey(flows::Env& env, const ResolveKeyCommand& command) {
  const auto select = [&] { return SelectTask(env, command); };
  std::string target = command.queue + ',' + command.unique_key;
  if (!command.scope.type.empty() || command.scope.group) {
    target = ScopedKey(target, command.scope.type, command.scope.group.value_or(std::string(1, kScopeSeparator)));
  }
  const RequestId id = {command.request, NameHash(target)};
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

Succession SuccessionOf(Lifecycle& lifecycle, const Lifecycle::StoredTask& task) {
  if (task.block == nullptr || task.extras().unique_key.empty()) return {task.id};
  const auto unique = lifecycle.ReadUniqueKey(task.lane.queue, task.extras().unique_key);
  if (!unique || !lifecycle.SuccessorOf(*unique)) return {task.id};
  const Succession both = {TaskId(unique->task_id()), TaskId(unique->successor_id())};
  const bool belongs = task.id == both.holder || task.id == both.successor;
  return belongs && lifecycle.Unfinished(both.holder) ? both : Succession{task.id};
}

}  // namespace penstock::broker::lookup

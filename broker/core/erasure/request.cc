#include "broker/core/erasure/request.h"

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "broker/core/erasure/celery.h"
#include "broker/core/erasure/relations.h"
#include "broker/core/flows/pending_cleanup.h"
#include "broker/core/flows/signals.h"
#include "broker/core/lookup/key_index.h"
#include "broker/core/lookup/key_queries.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::erasure {
namespace {

// One tenant's key must not delete the tasks of another. Compares the newest tasks, which bounds the work.
absl::Status CheckOneGroup(CoreContext& context, QueueId queue, const EraseCommand& command) {
  int entries_left = 100'000;
  std::set<std::string> groups;
  RETURN_IF_ERROR(
      lookup::VisitTasksWithKey(context, queue, command.unique_key, [&](TaskId, const std::optional<KeyScope>& scope) {
        if (scope && command.scope.Matches(*scope)) groups.insert(scope->group);
        return groups.size() < 2 && --entries_left > 0;
      }));
  if (groups.size() < 2) return absl::OkStatus();
  return absl::FailedPreconditionError(fmt::format(
      "the unique key is ambiguous in queue {}: several groups use it, such as \"{}\" and \"{}\"; name one (--group)",
      command.queue, *groups.begin(), *groups.rbegin()));
}

}  // namespace

bool Request::Advance() {
  const absl::Status status = Run();
  if (absl::IsAborted(status)) return false;
  // A retry may follow a deletion that is still being synced.
  if (!command_.dry_run) context_.effects.needs_sync = true;
  if (reply_.refused) {
    context_.effects.replies.push_back({command_.ticket, status, std::move(reply_)});
  } else if (!status.ok()) {
    context_.ReplyTo(command_.ticket, status);
  } else if (checks_queue() || reply_.deleted > 0 || repeated_ || !holders_.empty() || !reply_.notices.empty()) {
    // With only a holder, the request has ended a window that had outlasted its task.
    context_.ReplyTo(command_.ticket, std::move(reply_));
  } else if (command_.task.empty()) {
    context_.ReplyTo(command_.ticket,
                     absl::NotFoundError(fmt::format("queue {} has no task with this unique key", command_.queue)));
  } else {
    context_.ReplyTo(command_.ticket, absl::NotFoundError(fmt::format("task {} not found", command_.task.ToString())));
  }
  return true;
}

absl::Status Request::Run() {
  if (!std::exchange(started_, true)) RETURN_IF_ERROR(Start());
  RETURN_IF_ERROR(RunPass());
  if (dry_run_ == command_.dry_run) return absl::OkStatus();
  dry_run_ = false;
  RETURN_IF_ERROR(StartPass());
  return RunPass();
}

absl::Status Request::RunPass() {
  while (true) {
    if (walk_) {
      const absl::Status walked = walk_->Advance(&reply_);
      if (!absl::IsAborted(walked) && !walk_->complete()) postpone_(*walk_);
      RETURN_IF_ERROR(walked);
      walk_.reset();
    }
    if (roots_.empty() && !list_before_.empty()) RETURN_IF_ERROR(ListTasksWithKey());
    if (roots_.empty() && next_relation_.empty()) return absl::OkStatus();
    if (remover_.exhausted()) return absl::AbortedError("this step has done enough");
    if (checks_queue()) {
      RETURN_IF_ERROR(WalkNextOwner());
      continue;
    }
    RETURN_IF_ERROR(DeleteRoot(roots_.front()));
    roots_.pop_front();
  }
}

absl::Status Request::Start() {
  first_spared_ = TaskId(context_.options.partition, context_.state.next().block, 0);
  if (command_.request != 0) {
    const auto earlier = GetRecord<records::RequestRecord>(context_.commit, Family::kIndex,
                                                           context_.keys.Request(request_id().high, request_id().low));
    if (!absl::IsNotFound(earlier.status())) RETURN_IF_ERROR(earlier.status());
    repeated_ = earlier.ok() && context_.Remembers(*earlier) && earlier->runs_size() == 1;
    if (repeated_) first_spared_ = TaskId(earlier->runs(0).first_task_id());
  }
  if (!command_.queue.empty()) {
    const QueueState* queue = context_.state.FindQueue(command_.queue);
    if (queue == nullptr) return absl::NotFoundError(fmt::format("queue {} not found", command_.queue));
    queue_ = queue->id;
  }
  if (checks_queue()) {
    const records::ErasureRecord scope = ScopeOf(queue_);
    const auto may_delete = [&](const auto& entry) { return MayDeleteIn(scope, *entry.second); };
    if (!absl::c_all_of(context_.state.queues(), may_delete)) next_relation_ = context_.keys.First('L');
    return absl::OkStatus();
  }
  if (command_.task.empty() && !command_.scope.group && !repeated_)
    RETURN_IF_ERROR(CheckOneGroup(context_, queue_, command_));
  if (!command_.task.empty() && !command_.dry_run) {
    // DeleteRoot makes all checks for a single task without relations.
    ASSIGN_OR_RETURN(const std::optional<Relation> relation, NextRelation(context_, command_.task, ""));
    dry_run_ = relation.has_value();
  }
  return StartPass();
}

absl::Status Request::StartPass() {
  reply_ = {};
  parent_visited_for_ = TaskId();
  holders_.clear();
  if (!command_.task.empty()) {
    roots_ = {command_.task};
    return absl::OkStatus();
  }
  // The holder of a window may have no entry in the index.
  RETURN_IF_ERROR(lookup::VisitKeys(env_, queue_, command_.unique_key, command_.scope, [&](const auto& key) {
    if (const TaskId holder(key.record.task_id()); holder < first_spared_) holders_[holder] = key.name;
    return true;
  }));
  list_before_ = first_spared_;
  RETURN_IF_ERROR(ListTasksWithKey());
  // After their successors, which would otherwise take the keys and start.
  for (const auto& [holder, name] : holders_) roots_.push_back(holder);
  for (const TaskId id : roots_) {
    if (context_.state.FindLease(id) == nullptr) continue;
    if (const auto scope = env_.lifecycle.ScopeOf(id); scope && !command_.scope.Matches(*scope)) continue;
    return absl::FailedPreconditionError(fmt::format("task {} is running; cancel it first", id.ToString()));
  }
  return absl::OkStatus();
}

absl::Status Request::ListTasksWithKey() {
  constexpr size_t kPageSize = 128;
  ASSIGN_OR_RETURN(const std::vector<TaskId> page,
                   lookup::TasksWithKey(context_, queue_, command_.unique_key, kPageSize, list_before_));
  list_before_ = page.size() < kPageSize ? TaskId() : page.back();
  roots_.assign(page.begin(), page.end());
  std::erase_if(roots_, [this](TaskId id) { return holders_.contains(id); });
  return absl::OkStatus();
}

absl::Status Request::WalkNextOwner() {
  constexpr int kRelationsPerPage = 64;
  TaskId owner;
  std::string next;
  int scanned = 0;
  RETURN_IF_ERROR(context_.commit.Scan(Family::kIndex, next_relation_, context_.keys.Past('L'),
                                       [&](std::string_view key, std::string_view value) {
                                         // The sweep reports a corrupt relation.
                                         const auto relation = OpenRecord<records::RelationRecord>(key, value);
                                         if (relation.ok() && relation->queue_id() == queue_.value()) {
                                           owner = TaskId(Decoder(key.substr(2)).Big64());
                                           next = context_.keys.Relation(owner, TaskId(UINT64_MAX));
                                         } else if (++scanned == kRelationsPerPage) {
                                           next = std::string(key) + '\0';
                                         }
                                         return next.empty();
                                       }));
  remover_.Spend(scanned + 1);
  // The owner may have moved to another queue.
  ASSIGN_OR_RETURN(const std::optional<FoundTask> task,
                   owner.empty() ? std::optional<FoundTask>() : remover_.Find(owner));
  next_relation_ = std::move(next);
  if (owner.empty() || (task && task->queue->id != queue_)) return absl::OkStatus();
  records::ErasureRecord scope = ScopeOf(queue_);
  scope.set_keep_undelivered_events(true);
  walk_.emplace(env_, remover_, owner, std::move(scope), /*dry_run=*/true);
  walk_->Resume();
  return absl::OkStatus();
}

records::ErasureRecord Request::ScopeOf(QueueId queue) const {
  records::ErasureRecord scope;
  scope.set_queue_id(queue.value());
  scope.mutable_queue_patterns()->Add(command_.queue_patterns.begin(), command_.queue_patterns.end());
  return scope;
}

absl::Status Request::DeleteRoot(TaskId id) {
  // Reading both the task and its parent may be too much for one step.
  if (!parent_.empty()) RETURN_IF_ERROR(VisitParent(id));
  ASSIGN_OR_RETURN(const std::optional<FoundTask> task, remover_.Find(id));
  const bool ends_window = holders_.contains(id) && !dry_run_;
  if (!task) {
    if (ends_window) env_.lifecycle.EraseUniqueKey(queue_, id, holders_.at(id));
    // A schedule keeps the error of a run beyond the task's retention.
    const std::string* name = context_.schedule_runs.FindQueueOfError(id);
    const QueueState* queue = name != nullptr ? context_.state.FindQueue(*name) : nullptr;
    if (queue == nullptr || !MayDeleteIn(ScopeOf(queue_), *queue)) return absl::OkStatus();
    if (!dry_run_) context_.schedule_runs.Deleted(id);
    ++reply_.deleted;
    return absl::OkStatus();
  }
  if (!command_.scope.Matches({std::string(context_.state.TypeName(task->type)), task->spec.group()})) {
    return absl::OkStatus();
  }
  if (task->state == State::kRunning) {
    if (reply_.deleted == 0) return absl::FailedPreconditionError("the task is running; cancel it first");
    reply_.notices.insert(Notice::kRunning);
    return absl::OkStatus();
  }
  records::ErasureRecord scope = ScopeOf(queue_.empty() ? task->queue->id : queue_);
  // Programs that cancel a task and then delete it by id rely on its event.
  scope.set_keep_undelivered_events(queue_.empty() && task->state != State::kCompleted);
  if (!MayDeleteIn(scope, *task->queue)) {
    reply_ = EraseReply::Refusal(Notice::kForbidden);
    return absl::PermissionDeniedError(
        fmt::format("task {} has moved to queue {}, for which you lack the operate permission; ask an operator of "
                    "both queues to delete it",
                    id.ToString(), task->queue->name));
  }
  if (absl::Status cleanup = IsFinal(task->state) ? absl::OkStatus() : flows::CheckNoPendingCleanup(env_, id);
      !cleanup.ok()) {
    reply_ = EraseReply::Refusal(Notice::kCleanup);
    return cleanup;
  }
  // Only a deliberate second deletion stops waiting for a Celery worker; a retry or a bulk job does not.
  const bool is_bulk = !command_.task.empty() && !queue_.empty();
  ASSIGN_OR_RETURN(const bool awaits_celery, repeated_ || is_bulk ? AwaitsCeleryWorker(env_, id, task->record) : false);
  if (awaits_celery) {
    reply_.notices.insert(Notice::kAwaitsCelery);
    ++reply_.deleted;
    return absl::OkStatus();
  }
  if (!dry_run_ && command_.request != 0 && reply_.deleted == 0) {
    const auto remember = [this]() -> absl::StatusOr<TaskId> { return first_spared_; };
    RETURN_IF_ERROR(flows::StoreOnce(env_, request_id(), 0, remember).status());
  }
  if (IsFinal(task->state) && !task->parent().empty() && parent_visited_for_ != id) {
    parent_ = task->parent();
    RETURN_IF_ERROR(VisitParent(id));
  }
  walk_.emplace(env_, remover_, id, std::move(scope), dry_run_);
  RETURN_IF_ERROR(walk_->Enter(*task, &reply_));
  if (ends_window) env_.lifecycle.EraseUniqueKey(queue_, id, holders_.at(id));
  ++reply_.deleted;
  return absl::OkStatus();
}

absl::Status Request::VisitParent(TaskId child) {
  ASSIGN_OR_RETURN(std::optional<FoundTask> parent, remover_.Find(parent_));
  parent_ = TaskId();
  parent_visited_for_ = child;
  if (!parent) return absl::OkStatus();
  reply_.notices.insert(Notice::kParentRetained);
  return dry_run_ ? absl::OkStatus() : remover_.RemoveErrorOf(child, &*parent);
}

}  // namespace penstock::broker::erasure

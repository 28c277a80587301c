#include "broker/core/erasure/tree_walk.h"

#include <optional>

#include "absl/algorithm/container.h"
#include "broker/core/erasure/celery.h"
#include "broker/core/erasure/relations.h"
#include "broker/core/flows/pending_cleanup.h"
#include "common/names.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::erasure {

bool MayDeleteIn(const records::ErasureRecord& scope, const QueueState& queue) {
  return queue.id.value() == scope.queue_id() ||
         absl::c_any_of(scope.queue_patterns(), [&](const auto& pattern) { return FitsPattern(pattern, queue.name); });
}

absl::Status TreeWalk::Enter(const FoundTask& task, EraseReply* report) {
  if (task.id == root_ && !IsFinal(task.state) && IsWaitingCeleryTask(env_, task.id)) {
    report->notices.insert(Notice::kAwaitsCelery);
    if (!dry_run_) {
      Postpone();
      return CancelCeleryTask(env_, task.id);
    }
  }
  absl::StatusOr<std::vector<TaskId>> found = remover_.FindOldChildren(task, report);
  if (absl::IsDataLoss(found.status())) {
    // A workflow with a corrupt journal can still be deleted.
    report->notices.insert(Notice::kUnknownChildren);
    found = std::vector<TaskId>();
  }
  ASSIGN_OR_RETURN(std::vector<TaskId> old_children, std::move(found));
  if (dry_run_) {
    path_.push_back({task.id, std::move(old_children)});
    return absl::OkStatus();
  }
  RETURN_IF_ERROR(remover_.Remove(task, report));
  for (const TaskId child : old_children) Relate(context_, task.id, task.queue->id, task.parent(), child);
  FlushRelations(context_);
  path_.push_back({task.id});
  // The discarded journal cancels the unfinished children later in this step.
  yield_ = task.record.has_steps() && !IsFinal(task.state);
  return absl::OkStatus();
}

void TreeWalk::Resume() {
  // Most roots are gone, and looking for them would read the history.
  const bool exists = !dry_run_ && !absl::IsNotFound(env_.lifecycle.Load(root_).status());
  path_.push_back(exists ? Level{TaskId(), {root_}} : Level{root_});
  stored_ = !dry_run_;
  resumed_ = true;
}

void TreeWalk::Postpone() {
  has_pending_ = true;
  for (Level& level : path_) level.keep_relation = true;
}

absl::Status TreeWalk::Advance(EraseReply* report) {
  absl::Status status = Walk(report);
  if (stored_ && complete()) context_.commit.Delete(Family::kIndex, context_.keys.Erasure(root_));
  if (!stored_ && !complete()) context_.Put(Family::kIndex, context_.keys.Erasure(root_), scope_);
  stored_ = !complete();
  return status;
}

absl::Status TreeWalk::Walk(EraseReply* report) {
  while (!path_.empty()) {
    if (std::exchange(yield_, false)) return absl::AbortedError("children are being cancelled");
    std::vector<TaskId>& unvisited = path_.back().unvisited;
    if (unvisited.empty()) {
      RETURN_IF_ERROR(ReadNextRelation());
      continue;
    }
    if (remover_.exhausted()) return absl::AbortedError("this step has done enough");
    const TaskId id = unvisited.back();
    ASSIGN_OR_RETURN(const std::optional<FoundTask> task, remover_.Find(id));
    unvisited.pop_back();
    if (task) {
      RETURN_IF_ERROR(Visit(*task, report));
    } else {
      path_.push_back({id});  // its children may be retained for longer
    }
  }
  return absl::OkStatus();
}

absl::Status TreeWalk::ReadNextRelation() {
  Level& level = path_.back();
  if (!dry_run_ && !level.keep_relation && !level.relation.empty())
    context_.commit.Delete(Family::kIndex, level.relation);
  ASSIGN_OR_RETURN(const std::optional<Relation> next, NextRelation(context_, level.owner, level.relation));
  if (next) {
    level = {level.owner, next->Tasks(), next->key};
  } else {
    path_.pop_back();
  }
  return absl::OkStatus();
}

absl::Status TreeWalk::Visit(const FoundTask& task, EraseReply* report) {
  const bool undelivered = task.is_event && task.state != State::kCompleted && task.state != State::kCancelled;
  if (undelivered && scope_.keep_undelivered_events()) {
    ++report->kept;
    report->notices.insert(Notice::kEventsKept);
    return absl::OkStatus();
  }
  if (!MayDeleteIn(scope_, *task.queue)) {
    if (dry_run_) {
      *report = EraseReply::Refusal(Notice::kForbidden);
      return absl::PermissionDeniedError(fmt::format(
          "task {} has a child or event in queue {}, for which you lack the operate permission; ask an operator of "
          "both queues to delete it",
          root_.ToString(), task.queue->name));
    }
    // It was enqueued or moved after the check.
    ++report->kept;
    report->notices.insert(Notice::kForbidden);
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(const bool awaits_celery, AwaitsCeleryWorker(env_, task.id, task.record));
  if (awaits_celery) {
    awaits_celery_ = true;
    Postpone();
    return absl::OkStatus();
  }
  // A child workflow is cancelled first, and needs its own children to clean up. A dry run counts what will go.
  bool cleans_up =
      !IsFinal(task.state) && (task.is_deferred || (task.record.has_steps() && !task.is_event && !dry_run_));
  // An event has no parent that would cancel its durable handler.
  if (task.is_event && task.state != State::kRunning && task.record.has_steps()) {
    cleans_up = absl::IsFailedPrecondition(flows::CheckNoPendingCleanup(env_, task.id));
    if (cleans_up && !dry_run_) RETURN_IF_ERROR(env_.cancel(task.id, "the task of this event was deleted"));
  }
  if (task.state == State::kRunning || cleans_up) {
    ++report->pending;
    report->notices.insert(Notice::kPending);
    Postpone();
    return dry_run_ ? Enter(task, report) : absl::OkStatus();
  }
  if (task.is_deferred && task.state == State::kDead && dry_run_ && !resumed_) {
    *report = EraseReply::Refusal(Notice::kCleanup);
    return absl::FailedPreconditionError(
        fmt::format("the cleanup task {} of workflow {} has failed; redrive it, or do its work and delete it first",
                    task.id.ToString(), path_.back().owner.ToString()));
  }
  RETURN_IF_ERROR(Enter(task, report));
  ++report->related;
  if (undelivered) report->notices.insert(Notice::kEventsDeleted);
  return absl::OkStatus();
}

}  // namespace penstock::broker::erasure

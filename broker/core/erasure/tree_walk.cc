#include "broker/core/erasure/tree_walk.h"

#include <optional>

#include "absl/algorithm/container.h"
#include "broker/core/erasure/relations.h"
#include "broker/core/warnings/warnings.h"
#include "common/names.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::erasure {

bool MayDeleteIn(const records::ErasureRecord& scope, const QueueState& queue) {
  return queue.id.value() == scope.queue_id() ||
         absl::c_any_of(scope.queue_patterns(), [&](const auto& pattern) { return FitsPattern(pattern, queue.name); });
}

absl::Status TreeWalk::Enter(const FoundTask& task, EraseReply* report) {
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
  path_.push_back({root_});
  stored_ = true;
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
    if (context_.state.FindQueue(QueueId(scope_.queue_id())) != nullptr) return absl::OkStatus();
    warnings::Raise(context_, *task.queue, "incomplete-deletion", "events", [] {
      return std::string(
          "undelivered events of a deleted queue stay here, with their tasks' identifiers, errors and results; consume "
          "or delete them");
    });
    return absl::OkStatus();
  }
  if (!MayDeleteIn(scope_, *task.queue)) {
    ++report->kept;
    report->notices.insert(Notice::kForbidden);
    if (dry_run_) return absl::OkStatus();
    warnings::Raise(context_, *task.queue, "incomplete-deletion", "", [&] {
      return fmt::format(
          "task {} stays, although it is a child or event of the deleted task {}, because the caller may not delete "
          "tasks of this queue; delete it and its siblings if they hold the same data",
          task.id.ToString(), path_.back().owner.ToString());
    });
    return absl::OkStatus();
  }
  // A child workflow is cancelled first, and needs its own children to clean up. A dry run counts what will go.
  const bool cleans_up =
      !IsFinal(task.state) && (task.is_deferred || (task.record.has_steps() && !task.is_event && !dry_run_));
  if (task.state == State::kRunning || cleans_up) {
    ++report->pending;
    report->notices.insert(Notice::kPending);
    has_pending_ = true;
    for (Level& level : path_) level.keep_relation = true;
    return dry_run_ ? Enter(task, report) : absl::OkStatus();
  }
  if (task.is_deferred && task.state == State::kDead && !dry_run_) {
    warnings::Raise(context_, *task.queue, "incomplete-deletion", task.spec.type(), [&] {
      return fmt::format("the cleanup task {} failed, and was deleted with its workflow {}; do its work manually",
                         task.id.ToString(), path_.back().owner.ToString());
    });
  }
  RETURN_IF_ERROR(Enter(task, report));
  ++report->related;
  if (undelivered) report->notices.insert(Notice::kEventsDeleted);
  return absl::OkStatus();
}

}  // namespace penstock::broker::erasure

#ifndef PENSTOCK_BROKER_CORE_ERASURE_TREE_WALK_H_
#define PENSTOCK_BROKER_CORE_ERASURE_TREE_WALK_H_

#include <string>
#include <utility>
#include <vector>

#include "broker/core/erasure/task_remover.h"
#include "penstock/internal/v1/erasure.pb.h"

namespace penstock::broker::erasure {

bool MayDeleteIn(const records::ErasureRecord& scope, const QueueState& queue);

// Deletes or counts a root task and everything that its relations lead to, parents first. A relation is deleted after
// all that it leads to, so a new walk from the same root finds what is left. A dry run fails if the deletion must be
// refused.
class TreeWalk {
 public:
  TreeWalk(flows::Env& env, TaskRemover& remover, TaskId root, records::ErasureRecord scope, bool dry_run)
      : env_(env), remover_(remover), root_(root), scope_(std::move(scope)), dry_run_(dry_run) {}

  // Deletes a task and continues with its relations. A walk starts either with this, for its root, or with Resume.
  absl::Status Enter(const FoundTask& task, EraseReply* report);
  // For a root that is gone, or that awaits a Celery worker.
  void Resume();
  // Aborted: call again in the next step. The root has an ErasureRecord for as long as the walk is not complete.
  absl::Status Advance(EraseReply* report);

  // Whether nothing is left for a later walk.
  bool complete() const { return dry_run_ || (path_.empty() && !has_pending_); }
  bool awaits_celery() const { return awaits_celery_; }
  TaskId root() const { return root_; }
  const records::ErasureRecord& scope() const { return scope_; }

 private:
  struct Level {
    TaskId owner;
    std::vector<TaskId> unvisited = {};
    std::string relation = {};  // the key that lists them
    bool keep_relation = false;
  };

  absl::Status Walk(EraseReply* report);
  absl::Status ReadNextRelation();
  absl::Status Visit(const FoundTask& task, EraseReply* report);
  // Leaves the current task to a later walk.
  void Postpone();

  flows::Env& env_;
  CoreContext& context_ = env_.context;
  TaskRemover& remover_;
  const TaskId root_;
  const records::ErasureRecord scope_;
  const bool dry_run_;
  std::vector<Level> path_;
  bool has_pending_ = false;
  bool awaits_celery_ = false;
  bool resumed_ = false;
  bool stored_ = false;
  bool yield_ = false;
};

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_CORE_ERASURE_TREE_WALK_H_

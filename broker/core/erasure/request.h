#ifndef PENSTOCK_BROKER_CORE_ERASURE_REQUEST_H_
#define PENSTOCK_BROKER_CORE_ERASURE_REQUEST_H_

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "broker/core/erasure/commands.h"
#include "broker/core/erasure/tree_walk.h"

namespace penstock::broker::erasure {

// An EraseCommand in progress: one walk for each task that it names. A first pass is a dry run, so that a refusal
// deletes nothing.
class Request {
 public:
  // Takes over a walk that has left something behind.
  using Postpone = std::function<void(const TreeWalk&)>;

  Request(flows::Env& env, TaskRemover& remover, EraseCommand command, Postpone postpone)
      : env_(env), remover_(remover), command_(std::move(command)), postpone_(std::move(postpone)) {}

  // True: it has replied. Otherwise call again in the next step.
  bool Advance();

 private:
  // Aborted: not done yet.
  absl::Status Run();
  absl::Status Start();
  absl::Status StartPass();
  absl::Status RunPass();
  absl::Status ListTasksWithKey();
  // For the check of a queue: starts a walk from its next task with relations, if this page of the index has one.
  absl::Status WalkNextOwner();
  records::ErasureRecord ScopeOf(QueueId queue) const;
  absl::Status DeleteRoot(TaskId id);
  absl::Status VisitParent(TaskId child);
  bool checks_queue() const { return command_.task.empty() && command_.unique_key.empty(); }
  RequestId request_id() const { return {command_.request, command_.task.value()}; }

  flows::Env& env_;
  CoreContext& context_ = env_.context;
  TaskRemover& remover_;
  const EraseCommand command_;
  const Postpone postpone_;

  bool started_ = false;
  bool dry_run_ = true;  // of the current pass
  bool repeated_ = false;
  QueueId queue_;
  TaskId first_spared_;        // this and all later tasks are newer than the request
  TaskId list_before_;         // where the key index continues; empty: at its end
  std::string next_relation_;  // where the check of a queue continues; empty: at its end
  TaskId parent_;              // of the first root, until it has been visited
  TaskId parent_visited_for_;
  std::map<TaskId, std::string> holders_;  // of the unique key, with its name
  std::deque<TaskId> roots_;
  std::optional<TreeWalk> walk_;
  EraseReply reply_;
};

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_CORE_ERASURE_REQUEST_H_

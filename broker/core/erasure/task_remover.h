#ifndef PENSTOCK_BROKER_CORE_ERASURE_TASK_REMOVER_H_
#define PENSTOCK_BROKER_CORE_ERASURE_TASK_REMOVER_H_

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "broker/core/erasure/commands.h"
#include "broker/core/erasure/history_editor.h"
#include "broker/core/flows/env.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::erasure {

// A task in any state, wherever it is stored. Valid for one step.
struct FoundTask {
  TaskId id;
  QueueState* queue = nullptr;
  TypeId type;
  State state = State::kAvailable;
  bool in_history = false;
  bool is_event = false;
  bool is_deferred = false;    // an unfinished or dead cleanup task of a workflow
  v1::TaskSpec spec;           // of a completed or cancelled task, only the identifiers
  records::TaskRecord record;  // empty if it has none

  TaskId parent() const { return TaskId::Parse(spec.parent().task_id()).value_or(TaskId()); }
};

// Finds and deletes single tasks, within the budget of a step.
class TaskRemover {
 public:
  explicit TaskRemover(flows::Env& env) : env_(env) {}

  // Aborted: ask again in the next step.
  absl::StatusOr<std::optional<FoundTask>> Find(TaskId id);
  // Deletes the task with its unique key and cache entry.
  absl::Status Remove(const FoundTask& task, EraseReply* report);
  // Clears the child's error from the steps of a completed or cancelled workflow.
  absl::Status RemoveErrorOf(TaskId child, FoundTask* parent);
  // The children that were enqueued before format 6, and so have no relation.
  absl::StatusOr<std::vector<TaskId>> FindOldChildren(const FoundTask& task, EraseReply* report);

  void Spend(int64_t units) { spent_ += units; }
  bool exhausted() const { return spent_ >= context_.options.workflow_budget; }
  // Before anything else reads the history.
  void EndStep();

 private:
  bool PredatesRelations(TaskId task) const;
  // The store key; empty: none.
  absl::StatusOr<std::string> FindCacheKey(const FoundTask& task, EraseReply* report);
  absl::Status ScanOldCacheEntries(QueueState* queue, EraseReply* report);
  absl::Status RemoveFromCache(const FoundTask& task, EraseReply* report);

  flows::Env& env_;
  CoreContext& context_ = env_.context;
  HistoryEditor history_{context_};
  // Of this step:
  int64_t spent_ = 0;
  std::map<QueueId, std::map<TaskId, std::string>> old_cache_keys_;
};

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_CORE_ERASURE_TASK_REMOVER_H_

#ifndef PENSTOCK_BROKER_CORE_ERASURE_HISTORY_EDITOR_H_
#define PENSTOCK_BROKER_CORE_ERASURE_HISTORY_EDITOR_H_

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/status/statusor.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::erasure {

// Stores a history record without the entries that `keep` rejects, and deletes their index entries and detached values.
absl::Status FilterHistory(CoreContext& context, const std::string& key, std::string_view body,
                           absl::FunctionRef<bool(FinishedTask&)> keep);

// Finds and removes single tasks in the history. A step reads and writes each record at most once.
class HistoryEditor {
 public:
  explicit HistoryEditor(CoreContext& context) : context_(context) {}

  // The entry is valid until Flush; null: there is none. Aborted: ask again in the next step.
  absl::StatusOr<const FinishedTask*> Find(TaskId task);
  // REQUIRES: Find has returned the task in this step.
  void Remove(TaskId task);
  void ReplaceRecord(TaskId task, std::string record);
  void Flush();

 private:
  struct Record {
    std::string body;
    std::vector<FinishedTask> tasks;  // sorted by id; views of the body
    bool changed = false;
  };
  // Where the tasks of a block are. It outlives a step, so that a long search can continue.
  struct Directory {
    std::set<HistoryAddress> read;
    bool searching = false;
    absl::btree_map<TaskId, HistoryAddress> addresses;
  };

  // Reads the records that may have the task until one does.
  absl::Status Search(TaskId task, Directory* directory);
  // A missing or expired record has no tasks.
  absl::StatusOr<Record*> Read(const HistoryAddress& address);

  CoreContext& context_;
  std::map<BlockId, Directory> directories_;
  // Of this step:
  std::map<std::string, Record> records_;
  std::map<TaskId, std::string> changes_;  // the new TaskRecord; empty: the task is removed
  size_t cost_ = 0;
};

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_CORE_ERASURE_HISTORY_EDITOR_H_

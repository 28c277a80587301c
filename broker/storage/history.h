#ifndef PENSTOCK_BROKER_STORAGE_HISTORY_H_
#define PENSTOCK_BROKER_STORAGE_HISTORY_H_

// A history record has some of the tasks that one commit completed, with their results.
//
//   history = signed(commit time) varint(workers) bytes(worker)* entry*
//   entry   = signed(task - before) signed(token - before) signed(create - before) signed(start - before) flags:1
//             [varint(queue) varint(type) priority:1 varint(worker)] [bytes(content type) bytes(result)]
//             [bytes(TaskRecord)] [bytes(identifiers)] [varint(detached result bytes) varint(detached payload bytes)]
//   flags:    1 queue, type, priority and worker as before; 2 content type and result are empty; 4 it has a TaskRecord;
//             8 it has identifiers (format 6); 16 it has detached values (format 7)
//   Before the first: task and token 0, both times the commit time.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/model/types.h"
#include "broker/storage/history_addresses.h"

namespace penstock::broker {

struct FinishedTask {
  TaskId task;
  QueueId queue;
  TypeId type;
  uint8_t priority = 0;
  FencingToken token;
  std::string_view worker;
  Time create_time = 0;
  Time start_time = 0;
  Time end_time = 0;
  std::string_view content_type;
  std::string_view result;
  std::string_view record;            // a serialized TaskRecord; empty: it was completed at its first attempt
  std::string_view identifiers = {};  // see identifiers.h
  // Large values are stored under their own keys; see history_reader.h. `result` is then empty, and the input in
  // `record` has a preview of its payload.
  uint32_t detached_result_bytes = 0;
  uint32_t detached_payload_bytes = 0;
};

// What a slot or a history entry adds to its queue's stored bytes, apart from its content. Part of the storage format.
inline constexpr int kTaskOverheadBytes = 16;

inline int64_t StoredBytes(const FinishedTask& task) {
  return static_cast<int64_t>(kTaskOverheadBytes + task.content_type.size() + task.result.size() + task.record.size() +
                              task.identifiers.size() + task.detached_result_bytes + task.detached_payload_bytes);
}

// Returns whether a task stays, and may change it. Views that it sets must be valid until its next call.
using HistoryEdit = absl::FunctionRef<bool(FinishedTask&)>;

class HistoryBuilder {
 public:
  bool empty() const { return entries_.empty(); }
  size_t bytes() const { return entries_.size(); }
  // Sums of StoredBytes. A queue may appear more than once.
  const std::vector<std::pair<QueueId, int64_t>>& stored_bytes() const { return stored_bytes_; }
  // `end_time` of a task is the commit time.
  void Add(const FinishedTask& task, Time commit_time);
  // Under which lease a task that was added was finished; nullopt if it was not added.
  std::optional<FencingToken> TokenOf(TaskId task) const;
  void Rewrite(Time commit_time, HistoryEdit keep);
  // The record's body; the builder is empty again.
  std::string Finish(Time commit_time);

 private:
  std::vector<std::string> workers_;
  std::string entries_;
  std::vector<std::pair<QueueId, int64_t>> stored_bytes_;
  // What the next entry is compared with, but for its texts, which are gone.
  FinishedTask last_;
  size_t last_worker_ = 0;
};

// Visits the tasks of a record until `visit` returns false; views point into `body`. DataLoss if it is broken.
absl::Status VisitHistory(std::string_view body, absl::FunctionRef<bool(const FinishedTask&)> visit);

// The new body of a record; empty if no task stays.
absl::StatusOr<std::string> RewriteHistory(std::string_view body, HistoryEdit keep);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_HISTORY_H_

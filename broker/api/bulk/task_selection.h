#ifndef PENSTOCK_BROKER_API_BULK_TASK_SELECTION_H_
#define PENSTOCK_BROKER_API_BULK_TASK_SELECTION_H_

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "absl/container/btree_map.h"
#include "absl/status/statusor.h"
#include "broker/storage/records.h"
#include "common/task_id.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

// A set of task ids, kept as ranges of consecutive ids.
class TaskSelection {
 public:
  // About 20 MB in memory, and 4 MB encoded.
  static constexpr size_t kRangesMax = 1'000'000;

  // Returns false if the task was already selected.
  bool Add(TaskId task);
  // Also remembers what the user saw of the task.
  void Add(TaskId task, v1::SeenTask seen);
  // Whether the user saw the task, and it has changed since.
  bool HasChanged(TaskId id, const v1::Task& task) const;
  // The first `count` tasks after `after`, in ascending order.
  std::deque<TaskId> After(TaskId after, size_t count) const;
  size_t range_count() const { return ranges_.size(); }

  // For each range: varint(first - last of the previous range) varint(last - first).
  std::string Encode() const;
  static absl::StatusOr<TaskSelection> Decode(std::string_view encoded);
  // The ranges and what the user saw.
  void WriteTo(records::BulkJobRecord* record) const;
  static absl::StatusOr<TaskSelection> ReadFrom(const records::BulkJobRecord& record);

 private:
  absl::btree_map<uint64_t, uint64_t> ranges_;  // last id to first id
  absl::btree_map<uint64_t, v1::SeenTask> seen_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_BULK_TASK_SELECTION_H_

#ifndef PENSTOCK_BROKER_API_BULK_TASK_SELECTION_H_
#define PENSTOCK_BROKER_API_BULK_TASK_SELECTION_H_

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "absl/container/btree_map.h"
#include "absl/status/statusor.h"
#include "common/task_id.h"

namespace penstock::broker {

// A set of task ids, kept as ranges of consecutive ids.
class TaskSelection {
 public:
  // About 20 MB in memory, and 4 MB encoded.
  static constexpr size_t kRangesMax = 1'000'000;

  // Returns false if the task was already selected.
  bool Add(TaskId task);
  // The first `count` tasks after `after`, in ascending order.
  std::deque<TaskId> After(TaskId after, size_t count) const;
  size_t range_count() const { return ranges_.size(); }

  // For each range: varint(first - last of the previous range) varint(last - first).
  std::string Encode() const;
  static absl::StatusOr<TaskSelection> Decode(std::string_view encoded);

 private:
  absl::btree_map<uint64_t, uint64_t> ranges_;  // last id to first id
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_BULK_TASK_SELECTION_H_

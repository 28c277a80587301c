#ifndef PENSTOCK_BROKER_CORE_FLOWS_WORK_LIST_H_
#define PENSTOCK_BROKER_CORE_FLOWS_WORK_LIST_H_

#include <deque>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::flows {

// The value of Keys::JournalWork that asks for a comparison of the journal with the stored children. Otherwise the
// value is empty.
inline constexpr std::string_view kRecheck = "r";

// The workflows that have to be advanced. Those that a batch leaves are stored, so a restart scans nothing else.
class WorkList {
 public:
  explicit WorkList(CoreContext& context) : context_(context) {}

  absl::Status Restore();
  void Add(TaskId task);
  // Does nothing if the task is already listed for a later time.
  void AddAfter(Span delay, TaskId task);
  // Something could not be read, so the end of a child may have been missed.
  void RecheckLater(TaskId task);

  struct Item {
    TaskId task;
    bool recheck = false;
  };
  std::optional<Item> Take();
  Time next_due() const { return !ready_.empty() ? 0 : delayed_.empty() ? kNever : delayed_.begin()->first; }
  void Flush();

 private:
  struct Entry {
    bool ready = false;
    bool delayed = false;
    bool recheck = false;
    std::optional<bool> stored;  // the value of `recheck` in the store
  };

  CoreContext& context_;
  absl::flat_hash_map<TaskId, Entry> entries_;
  std::deque<TaskId> ready_;
  absl::btree_set<std::pair<Time, TaskId>> delayed_;
  std::vector<TaskId> changed_;
};

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_WORK_LIST_H_

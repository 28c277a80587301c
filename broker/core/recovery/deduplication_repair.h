#ifndef PENSTOCK_BROKER_CORE_RECOVERY_DEDUPLICATION_REPAIR_H_
#define PENSTOCK_BROKER_CORE_RECOVERY_DEDUPLICATION_REPAIR_H_

#include <map>
#include <set>
#include <string>

#include "broker/core/recovery/record_copier.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker {

// Rebuilds the records of unique keys and request IDs.
class DeduplicationRepair {
 public:
  explicit DeduplicationRepair(RecordCopier& copier) : copier_(copier), new_(copier.rebuilt()) {}

  // Call it for each saved task that waits.
  void NoteTask(const Lifecycle::StoredTask& task);
  // Call it for each saved task that has a record, and is unfinished or dead.
  void NoteRecord(TaskId task) { supersedable_.insert(task); }
  absl::Status Save();
  // After Save: the tasks that request IDs refer to.
  const std::set<TaskId>& enqueued() const { return enqueued_; }

 private:
  void ForgetLater(Time until, const std::string& key) { new_.forgotten[BucketOf(until)].push_back(key); }

  RecordCopier& copier_;
  CoreContext& new_;
  std::map<std::string, records::UniqueRecord> unique_;
  std::set<TaskId> holders_;  // of unique keys without a window
  std::set<TaskId> supersedable_;
  std::set<TaskId> enqueued_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_RECOVERY_DEDUPLICATION_REPAIR_H_

#ifndef PENSTOCK_BROKER_CORE_RECOVERY_JOURNAL_REPAIR_H_
#define PENSTOCK_BROKER_CORE_RECOVERY_JOURNAL_REPAIR_H_

#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "broker/core/recovery/journal_parts.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::flows {

// Copies journals for RebuildStore. A journal or any of its parts may be missing, or older than the rest of the store.
// Each journal is marked for a recheck, so the core fails the steps whose children are lost.
class JournalRepair {
 public:
  using Journal = std::optional<records::JournalRecord>;

  JournalRepair(const CoreContext& from, CoreContext& to) : from_(from), to_(to) {}

  // Call this for every block before the first Keep.
  void NoteParents(const TaskBlock& block);
  bool NeedsRecord(TaskId task, const Journal& journal) const { return journal || parents_.contains(task); }
  // Call this for each saved task, unfinished or dead, in the order of their ids. It aligns the task's record with the
  // journal, and sets `note` if data is lost.
  void Keep(const Lifecycle::StoredTask& task, Journal journal, std::string_view* note);
  // Copies the parts, and schedules the cancellation of children that no step waits for. `flush` bounds the batch.
  absl::Status Finish(absl::FunctionRef<absl::Status()> flush);

 private:
  // False: some of its data is lost.
  bool KeepJournal(const Lifecycle::StoredTask& task, records::JournalRecord* journal);
  bool KeepValue(TaskId task, const records::ValueRecord& value);
  bool KeepStep(TaskId task, const StepRecord& step);
  void Write(TaskId task, const records::JournalRecord& journal);

  const CoreContext& from_;
  CoreContext& to_;
  std::set<TaskId> parents_;
  std::set<TaskId> wanted_;                          // children that a step waits for, and has not cancelled
  std::map<TaskId, std::vector<TaskId>> abandoned_;  // the other unfinished children, by parent
  std::vector<std::string> parts_;                   // keys to copy
};

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_RECOVERY_JOURNAL_REPAIR_H_

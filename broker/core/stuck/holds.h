#ifndef PENSTOCK_BROKER_CORE_STUCK_HOLDS_H_
#define PENSTOCK_BROKER_CORE_STUCK_HOLDS_H_

#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/functional/function_ref.h"
#include "broker/core/dispatch/meters.h"
#include "broker/core/stuck/table.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::stuck {

// Starts and ends the holds of stuck handlers. A hold lasts until its handler returns or its session ends, and is
// stored in the record of that session.
class Holds {
 public:
  Holds(CoreContext& context, Lifecycle& lifecycle, Meters& meters)
      : context_(context), lifecycle_(lifecycle), meters_(meters), table_(lifecycle.stuck_table()) {}

  // Called before the lease ends.
  void Begin(Lease* lease);
  // Ends the session's holds, except those of the sorted tasks.
  void KeepOnly(SessionNumber session, const std::vector<TaskId>& tasks);
  // Called before the queue is deleted.
  void EndInQueue(QueueId queue);

  // Calls `store` for each session whose holds have changed.
  void Flush(absl::FunctionRef<void(SessionNumber)> store);

  void WriteRecord(SessionNumber session, records::SessionRecord* record) const;
  // Precedes Meters::Restore, which counts the holds.
  void ReadRecord(SessionNumber session, const records::SessionRecord& record);

 private:
  void Add(const Hold& hold);
  void End(TaskId task);
  std::vector<TaskId> AncestorsOf(const Lease& lease);
  std::vector<TaskId> TasksOf(SessionNumber session) const;

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Meters& meters_;
  Table& table_;
  absl::btree_set<std::pair<SessionNumber, TaskId>> by_session_;
  absl::btree_set<SessionNumber> changed_;
};

}  // namespace penstock::broker::stuck

#endif  // PENSTOCK_BROKER_CORE_STUCK_HOLDS_H_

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

// Starts and ends the holds of stuck handlers. They are stored in the record of their session.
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

  // Ends a bounded number of expired holds, and calls `store` for each session whose holds have changed.
  void Tick(absl::FunctionRef<void(SessionNumber)> store);
  Time next_due() const { return deadlines_.empty() ? kNever : deadlines_.begin()->first; }

  void WriteRecord(SessionNumber session, records::SessionRecord* record) const;
  // Precedes Meters::Restore, which counts the holds.
  void ReadRecord(SessionNumber session, const records::SessionRecord& record);

 private:
  void Add(const Hold& hold);
  void End(TaskId task);
  void WarnOfOverlap(const Hold& hold);
  std::vector<TaskId> TasksOf(SessionNumber session) const;

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Meters& meters_;
  Table& table_;
  absl::btree_set<std::pair<Time, TaskId>> deadlines_;
  absl::btree_set<std::pair<SessionNumber, TaskId>> by_session_;
  absl::btree_set<SessionNumber> changed_;
};

}  // namespace penstock::broker::stuck

#endif  // PENSTOCK_BROKER_CORE_STUCK_HOLDS_H_

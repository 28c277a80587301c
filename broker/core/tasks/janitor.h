#ifndef PENSTOCK_BROKER_CORE_TASKS_JANITOR_H_
#define PENSTOCK_BROKER_CORE_TASKS_JANITOR_H_

#include <cstdint>
#include <set>
#include <string>

#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/timers.h"

namespace penstock::broker {

// Deletes a block that is not compacted, and its outline.
void DeleteOriginalBlock(CoreContext& context, const BlockState& state);
// Rewrites a block without the data of its finished tasks, and returns its new size.
size_t DropFinishedSlots(CoreContext& context, const TaskBlock& block, BlockState* state);

// What has to be cleared away in time: expired tasks, finished tasks past their retention, purged lanes, deleted
// queues, half-dead blocks. Bounded work a tick.
class Janitor {
 public:
  Janitor(CoreContext& context, Lifecycle& lifecycle) : context_(context), lifecycle_(lifecycle) {}

  // After a recovery: looks up what is due next.
  void Restore();
  // False: there is more to do at this moment.
  bool Tick();
  // The time at which Tick next has work, or kNever.
  Time next_due() const;

 private:
  bool ForgetTasks();
  bool ForgetBuckets();
  // Returns whether it gave up the oldest request ids, which the next scan deletes.
  bool TrimKeptBuckets();
  bool ExpireTasks();
  bool ClearPurged();
  bool ClearDeletedQueues();
  void CompactBlocks();
  // Returns how many of its tasks had a parent to report to.
  uint32_t FinishPurgedRun(const FreshRun& run);
  Time FirstTime(char kind);

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Time next_retention_ = kNever;
  Time next_expiry_ = kNever;
  Time next_bucket_ = 0;
  Time next_compaction_ = 0;
  BlockId compaction_cursor_;
  // The next expiry list while some are left. A scan from the first would walk over the remains of all before it.
  std::string list_cursor_;
  // Until CoreContext::request_grace_end, scans start here: after the lists that were kept for request ids.
  std::string kept_lists_end_;
  std::set<uint32_t> kept_buckets_;  // of those request ids
  uint32_t first_kept_bucket_ = 0;
  QueueId deleted_cursor_;  // finished tasks of queues before this one have been looked at
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_JANITOR_H_

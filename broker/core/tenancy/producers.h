#ifndef PENSTOCK_BROKER_CORE_TENANCY_PRODUCERS_H_
#define PENSTOCK_BROKER_CORE_TENANCY_PRODUCERS_H_

#include <map>
#include <string>
#include <vector>

#include "broker/core/state/core_context.h"

namespace penstock::broker::tenancy {

// Records which principal enqueued each task, so that it may wait for the result. One ProducersRecord per block keeps
// this off the path of tasks. When a block is deleted, its record joins an expiry list.
class Producers {
 public:
  explicit Producers(CoreContext& context) : context_(context) {}

  // A duplicate keeps its producer, unless it was replaced: its result then reveals the new payload.
  void Add(const std::string& principal, const std::vector<EnqueueResult>& results);
  // The principal that enqueued or last replaced the task; empty: none.
  std::string OwnerOf(TaskId task) const;
  // The existing tasks that `tasks` have replaced. Call it before Add, which changes their owners.
  ProducerChanges FindReplacements(const std::vector<NewTask>& tasks, const std::vector<EnqueueResult>& results) const;
  // Once per batch.
  void Flush() {
    if (!added_.empty()) Store();
  }

 private:
  void Store();

  CoreContext& context_;
  std::map<BlockId, records::ProducersRecord> added_;
};

// Sets CoreContext::has_producers after a recovery.
void RestoreProducers(CoreContext& context);
// The block is being deleted: its record is needed for as long as the history of its tasks.
void RetireProducers(CoreContext& context, const BlockState& block);
// Deletes the record with this key, or postpones that while a task of its block still has a record.
void ExpireProducers(CoreContext& context, const std::string& key);

}  // namespace penstock::broker::tenancy

#endif  // PENSTOCK_BROKER_CORE_TENANCY_PRODUCERS_H_

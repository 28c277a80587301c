#ifndef PENSTOCK_BROKER_CORE_OUTPUT_READERS_H_
#define PENSTOCK_BROKER_CORE_OUTPUT_READERS_H_

#include <cstddef>
#include <optional>
#include <utility>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "broker/core/output/records.h"
#include "broker/core/tasks/watchers.h"

namespace penstock::broker::output {

// The live readers of streams. Watchers tells them of their task's end, which they outlast.
class Readers {
 public:
  Readers(CoreContext& context, Watchers& watchers) : context_(context), watchers_(watchers) {}

  size_t size() const { return tasks_.size(); }
  bool Has(TaskId task) const;
  void Add(Ticket ticket, TaskId task);
  // Returns the task if this was its last reader.
  std::optional<TaskId> Remove(Ticket ticket);
  void Publish(TaskId task, const Chunk& chunk);
  // Ends all readers of the task.
  void Fail(TaskId task, const absl::Status& status);

 private:
  CoreContext& context_;
  Watchers& watchers_;
  absl::flat_hash_map<Ticket, TaskId> tasks_;
  absl::btree_set<std::pair<TaskId, Ticket>> by_task_;
};

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_CORE_OUTPUT_READERS_H_

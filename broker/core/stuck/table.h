#ifndef PENSTOCK_BROKER_CORE_STUCK_TABLE_H_
#define PENSTOCK_BROKER_CORE_STUCK_TABLE_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "broker/model/lane_key.h"
#include "broker/model/meter.h"

namespace penstock::broker::stuck {

// What a handler keeps while it runs past the end of its attempt: its FIFO key, its throttle slots, and its task.
// It also delays the cleanup steps of its task and of the workflows above it.
struct Hold {
  TaskId task;
  SessionNumber session;
  TaskPlace place;
  uint16_t cost = 1;
  std::string named_costs = {};  // see broker/storage/named_costs.h
  std::vector<TaskId> ancestors = {};

  LaneKey fifo_lane() const { return LaneKey::Fifo(place.queue, place.key); }
};

// A hold prevents further deliveries of its task and FIFO key, so each has at most one. Only Holds changes the table.
class Table {
 public:
  const absl::btree_map<TaskId, Hold>& all() const { return holds_; }

  const Hold* Find(TaskId task) const {
    const auto found = holds_.find(task);
    return found == holds_.end() ? nullptr : &found->second;
  }

  const Hold* FindByKey(const LaneKey& lane) const {
    if (keys_.empty()) return nullptr;
    const auto found = keys_.find(lane);
    return found == keys_.end() ? nullptr : Find(found->second);
  }

  // A hold of the workflow's own handler, or of any descendant.
  const Hold* FindInWorkflow(TaskId workflow) const {
    if (const Hold* own = Find(workflow)) return own;
    const auto found = descendants_.lower_bound({workflow, TaskId()});
    return found != descendants_.end() && found->first == workflow ? Find(found->second) : nullptr;
  }

  void Add(const Hold& hold) {
    holds_[hold.task] = hold;
    for (const TaskId ancestor : hold.ancestors) descendants_.insert({ancestor, hold.task});
    if (hold.place.key != 0) keys_[hold.fifo_lane()] = hold.task;
  }

  Hold Take(TaskId task) {
    Hold hold = holds_.at(task);
    holds_.erase(task);
    for (const TaskId ancestor : hold.ancestors) descendants_.erase({ancestor, task});
    keys_.erase(hold.fifo_lane());
    return hold;
  }

 private:
  absl::btree_map<TaskId, Hold> holds_;
  absl::flat_hash_map<LaneKey, TaskId> keys_;
  absl::btree_set<std::pair<TaskId, TaskId>> descendants_;  // an ancestor, and the task of a hold
};

}  // namespace penstock::broker::stuck

#endif  // PENSTOCK_BROKER_CORE_STUCK_TABLE_H_

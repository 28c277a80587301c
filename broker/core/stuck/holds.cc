#include "broker/core/stuck/holds.h"

#include <algorithm>

namespace penstock::broker::stuck {

void Holds::Begin(Lease* lease) {
  lifecycle_.LoadDetails(lease);
  const Hold hold{lease->task,
                  lease->session,
                  Meters::PlaceOf(context_.state, *lease),
                  lease->cost,
                  meters_.ledger().CostsOf(*lease).declared,
                  AncestorsOf(*lease)};
  Add(hold);
  meters_.CountStuck(hold);
  changed_.insert(hold.session);
}

std::vector<TaskId> Holds::AncestorsOf(const Lease& lease) {
  std::vector<TaskId> ancestors;
  for (TaskId id(lease.parent.task); !id.empty();) {
    ancestors.push_back(id);
    const auto task = lifecycle_.Load(id);
    if (!task.ok() && !absl::IsNotFound(task.status())) context_.Unreadable(task.status(), "task " + id.ToString());
    id = task.ok() && task->block != nullptr ? TaskId(task->extras().parent.task) : TaskId();
  }
  return ancestors;
}

void Holds::Add(const Hold& hold) {
  table_.Add(hold);
  by_session_.insert({hold.session, hold.task});
}

void Holds::End(TaskId task) {
  const Hold hold = table_.Take(task);
  by_session_.erase({hold.session, task});
  changed_.insert(hold.session);
  meters_.GiveBack(hold.place, {hold.cost, hold.named_costs});
  if (Lane* lane = context_.state.FindLane(hold.fifo_lane())) context_.state.MarkDirty(lane);
  lifecycle_.WakeAfterStuckHandler(task);
}

std::vector<TaskId> Holds::TasksOf(SessionNumber session) const {
  std::vector<TaskId> tasks;
  for (auto it = by_session_.lower_bound({session, TaskId()}); it != by_session_.end() && it->first == session; ++it) {
    tasks.push_back(it->second);
  }
  return tasks;
}

void Holds::KeepOnly(SessionNumber session, const std::vector<TaskId>& tasks) {
  for (const TaskId task : TasksOf(session)) {
    if (!std::binary_search(tasks.begin(), tasks.end(), task)) End(task);
  }
}

void Holds::EndInQueue(QueueId queue) {
  std::vector<TaskId> tasks;
  for (const auto& [task, hold] : table_.all()) {
    if (hold.place.queue == queue) tasks.push_back(task);
  }
  for (const TaskId task : tasks) End(task);
}

void Holds::Flush(absl::FunctionRef<void(SessionNumber)> store) {
  for (const SessionNumber session : changed_) store(session);
  changed_.clear();
}

void Holds::WriteRecord(SessionNumber session, records::SessionRecord* record) const {
  record->clear_stuck_handlers();
  for (const TaskId task : TasksOf(session)) {
    const Hold& hold = table_.all().at(task);
    records::SessionRecord::StuckHandler& stored = *record->add_stuck_handlers();
    stored.set_task_id(task.value());
    stored.set_queue_id(hold.place.queue.value());
    stored.set_type_id(hold.place.type.value());
    stored.set_group(hold.place.group);
    stored.set_key(hold.place.key);
    stored.set_cost(hold.cost);
    stored.set_named_costs(hold.named_costs);
    for (const TaskId ancestor : hold.ancestors) stored.add_ancestor_ids(ancestor.value());
  }
}

void Holds::ReadRecord(SessionNumber session, const records::SessionRecord& record) {
  for (const auto& stored : record.stuck_handlers()) {
    const TaskPlace place{QueueId(stored.queue_id()), TypeId(stored.type_id()), stored.group(), stored.key()};
    Hold hold{TaskId(stored.task_id()), session, place, static_cast<uint16_t>(stored.cost()), stored.named_costs()};
    for (const uint64_t ancestor : stored.ancestor_ids()) hold.ancestors.emplace_back(ancestor);
    Add(hold);
  }
}

}  // namespace penstock::broker::stuck

#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_PINS_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_PINS_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker::mixed {

// The releases to which each task may be pinned, derived only from requests and responses. A request without a
// response may have been applied. The empty release means that any worker may run the task.
class Pins {
 public:
  struct Change {
    std::string release;
    Time sent = 0;
    Time ended = kNever;  // it is not applied after this time
  };
  using ChangeRef = std::shared_ptr<Change>;

  // A child may inherit any release of its ancestors, and may move with them.
  void SetParent(TaskId task, TaskId parent) { tasks_[task].parent = parent; }
  void StepSent(TaskId task, const std::string& release, Time now);
  // The task has a step that every replay must call.
  void StepRequired(TaskId task, const std::string& queue, Time now);

  ChangeRef MoveSent(TaskId task, const std::string& release, Time now);
  void MoveAnswered(TaskId task, const ChangeRef& move, bool applied, Time now);

  // One job at a time moves the tasks of a queue from one release to another.
  void BulkMoveSent(const std::string& queue, const std::string& from, const std::string& to, Time now);
  void BulkMoveEnded(bool completed, Time now);
  bool bulk_move_running() const { return bulk_.change != nullptr; }

  // Includes every release that the task has had at or after `since`. `started`: it had a required step by then.
  std::set<std::string> Possible(TaskId task, Time since, bool started = false) const;

 private:
  struct Claim {
    ChangeRef change;
    bool certain = false;  // a move that is known to be applied
  };
  struct History {
    std::vector<Claim> claims;
    TaskId parent;
    Time started = kNever;
    std::string queue;  // once it has started
  };
  struct BulkMove {
    std::string queue;
    std::string from;
    ChangeRef change;
  };

  std::set<std::string> Possible(const History& history, Time since, const ChangeRef& ignored = nullptr) const;
  // Adds what may have happened to a child from `since` on, although no request has named it.
  void AddInherited(TaskId parent, Time since, std::set<std::string>* releases) const;
  void JoinBulkMove(History* history) const;

  std::map<TaskId, History> tasks_;
  BulkMove bulk_;
  std::vector<BulkMove> all_bulk_moves_;
};

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_PINS_H_

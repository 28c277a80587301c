#ifndef PENSTOCK_BROKER_CORE_DEAD_HOOKS_NOTIFIER_H_
#define PENSTOCK_BROKER_CORE_DEAD_HOOKS_NOTIFIER_H_

#include <cstddef>
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "broker/core/send_budget/budget.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker {
class Lifecycle;
struct Session;
}  // namespace penstock::broker

namespace penstock::broker::dead_hooks {

// Sends each death that no worker's hook has seen to one worker with such a hook. See README.md.
class Notifier {
 public:
  Notifier(CoreContext& context, Lifecycle& lifecycle) : context_(context), lifecycle_(lifecycle) {}

  // The session has got or is losing its stream.
  void AddWorker(Session* session);
  void RemoveWorker(const Session& session);

  // The holder of the lease has reported a final failure, for which it calls its own hook if it has one.
  void NoteFinalFailure(const Lease& lease);
  // The task is dead, or has moved from `queue` to a dead-letter queue. Returns how long it must stay readable.
  Span AddDeath(TaskId task, const QueueState& queue, TypeId type, DeadReason reason);
  // The task has ended without dying.
  void Forget(TaskId task) { seen_.erase(task); }

  // Sends a bounded number of deaths. Follows everything in a step that can end a task.
  void Tick(send_budget::Budget& budget) {
    if (next_due() <= context_.now.elapsed) Send(budget);
  }
  // In elapsed time.
  Span next_due() const { return !ready_.empty() ? 0 : !delayed_.empty() ? retry_time_ : kNever; }

 private:
  using Key = std::pair<QueueId, TypeId>;  // a base type
  struct Death {
    TaskId task;
    Time time = 0;
    DeadReason reason = DeadReason::kNone;
  };
  using Backlog = std::deque<Death>;

  // Prefers workers that are not draining, which take turns. Null: none has a hook.
  Session* FindWorker(const QueueState& queue, TypeId type) const;
  void Send(send_budget::Budget& budget);
  void SendBatch(const QueueState& queue, Backlog* backlog, Session* worker, send_budget::Budget& budget);
  // Absent if the task was deleted or redriven meanwhile.
  std::optional<DeadTask> Read(const Death& death, const QueueState& queue);
  // Drops the oldest deaths of the longest backlogs.
  void Trim();

  CoreContext& context_;
  Lifecycle& lifecycle_;
  // Connected sessions with any hook, by queue name.
  absl::flat_hash_map<std::string, absl::btree_map<SessionNumber, Session*>> workers_;
  SessionNumber last_worker_;
  // Tasks between NoteFinalFailure and their end, which a workflow's cleanup may delay.
  absl::flat_hash_set<TaskId> seen_;
  absl::btree_map<Key, Backlog> backlogs_;
  size_t waiting_ = 0;  // in all backlogs
  // A backlog that is in neither set waits for a worker.
  absl::btree_set<Key> ready_;
  absl::btree_set<Key> delayed_;  // until retry_time_
  Span retry_time_ = 0;
};

}  // namespace penstock::broker::dead_hooks

#endif  // PENSTOCK_BROKER_CORE_DEAD_HOOKS_NOTIFIER_H_

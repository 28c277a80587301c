#ifndef PENSTOCK_BROKER_CORE_TASKS_ADMISSION_H_
#define PENSTOCK_BROKER_CORE_TASKS_ADMISSION_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/open_block.h"
#include "broker/core/tenancy/shared_limit.h"

namespace penstock::broker {

class Dispatcher;

// Decides whether tasks are taken: all of a call, or none. One look at each task finds its place, who has its unique
// key, and the room that it needs; the decision and the enqueuer go by that.
class Admission {
 public:
  Admission(CoreContext& context, Lifecycle& lifecycle, Dispatcher& dispatcher, OpenBlock& block)
      : context_(context), lifecycle_(lifecycle), dispatcher_(dispatcher), block_(block) {}

  // What a new task finds under its unique key.
  struct KeyLookup {
    std::optional<TaskId> holder;  // the task that it duplicates or replaces, which may be a successor
    bool held_for_a_time = false;  // also once the holder has ended
    bool is_successor = false;     // it is a new task, but another keeps the key until it has finished
    TaskId previous = {};          // the last task with the key, which the new one supersedes
  };

  struct Candidate : KeyLookup {
    Place place;
    uint64_t bytes = 0;        // of its spec
    std::string unique_key;    // in the store; empty: it has none
    bool adds_task = true;     // it duplicates neither a stored task nor an earlier one of the call
    bool key_repeats = false;  // an earlier task of the call asks for the same key
    bool keeps_holder = true;  // it does not replace the holder
  };

  // Whether all can be taken once `ending` is over (empty: none ends), and has given up its unique key and its room.
  // `source` is the queue that they move from, if any.
  absl::Status Admit(const std::vector<NewTask>& tasks, TaskId ending, const QueueState* source = nullptr);
  // Like Admit, but without backpressure, because the handler's work is done. Only permanent errors remain.
  absl::Status AdmitFollowUps(const std::vector<NewTask>& tasks, TaskId completed);
  // Whether a task that waits can become `task`, and its place then.
  absl::StatusOr<Place> AdmitChange(const Lifecycle::StoredTask& stored, const NewTask& task);
  // Whether a dead-letter queue has room for a task, without dropping others.
  absl::Status AdmitDeadLetter(const Place& place, uint64_t bytes);

  // Gives up what has to go for the tasks of the last Admit, of which these are the notes. REQUIRES: nothing has
  // happened since but the end of `ending`.
  const std::vector<Candidate>& MakeRoom();
  bool admitted_follow_ups() const { return follow_ups_; }
  // Who has the unique key of a candidate, after all that was done since it was looked at.
  KeyLookup HolderOf(const Candidate& candidate) const;

  // The queue, made if need be. ResourceExhausted: too many queues.
  absl::StatusOr<QueueState*> QueueFor(std::string_view name);
  // The same for a type.
  absl::StatusOr<TypeId> TypeFor(std::string_view name, std::string_view labels, std::string_view queue);
  absl::StatusOr<Place> FindPlace(const NewTask& task);
  // Like FindPlace, but may exceed limits.queues and limits.types.
  Place ForcePlace(const NewTask& task);
  // The queue is going away.
  void Forget(std::string_view queue) {
    if (queue == last_queue_) last_.queue = nullptr;
  }

 private:
  // What the tasks need of a queue that has a limit, and what is given up for them.
  struct Need {
    explicit Need(QueueState* in) : queue(in), waiting(in->waiting()), waiting_bytes(in->waiting_bytes) {}
    QueueState* queue;
    uint64_t tasks = 0;
    uint64_t bytes = 0;
    uint64_t waiting;  // once `ending` is over
    uint64_t waiting_bytes;
    // What more they need if the waiting tasks that have their unique keys are given up.
    uint64_t held_tasks = 0;
    uint64_t held_bytes = 0;
    uint64_t drop_tasks = 0;
    uint64_t drop_bytes = 0;
    bool full() const;
  };

  QueueState* CreateQueue(std::string_view name);
  TypeId CreateType(std::string_view name, std::string_view labels, std::string_view queue);
  // Every queue that a graph's steps name accepts a task now.
  absl::Status CheckStepQueues(const NewTask& graph);
  absl::Status LookAtKey(const NewTask& task, TaskId ending, Candidate* candidate);
  // Treats `ending` as finished.
  absl::StatusOr<KeyLookup> FindHolder(const Candidate& candidate, TaskId ending) const;
  // Fills candidates_ and needs_.
  absl::Status LookAtTasks(const std::vector<NewTask>& tasks, TaskId ending, bool backpressure);
  absl::Status CheckLanes();
  absl::Status CheckStoredBytes();
  absl::Status CheckQuotas(const QueueState* source);
  absl::Status CheckRoom(TaskId ending, bool backpressure);
  Need* NeedOf(const QueueState* queue);
  // Duplicates need no room, and tasks in the place of others only what they are larger.
  void MeasureExactly(TaskId ending);
  // Whether there is room, or will be when the oldest are dropped: Need::drop_tasks and drop_bytes.
  absl::Status Judge(Need* need, bool may_drop);

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Dispatcher& dispatcher_;
  OpenBlock& block_;

  std::vector<Candidate> candidates_;
  std::vector<Need> needs_;
  absl::flat_hash_set<std::string> keys_;        // unique keys that were asked for
  absl::flat_hash_set<std::string> added_keys_;  // those of them that get a new task
  bool holders_may_change_ = false;
  bool follow_ups_ = false;
  bool limits_stored_bytes_ = false;  // the queue of a candidate does
  TaskId ending_;
  // Waiting tasks that have unique keys of the candidates, and how many bytes more these need without them.
  absl::flat_hash_map<TaskId, uint64_t> held_;
  // The place of the task before, without its lane: most tasks are of the same queue and type.
  Place last_;
  std::string last_queue_;
  std::string last_type_;
  std::string last_labels_;

  tenancy::SharedLimit queue_limit_{context_, context_.options.max_queues};
  tenancy::SharedLimit type_limit_{context_, context_.options.max_types};
  tenancy::SharedLimit lane_limit_{context_, context_.options.max_lanes};
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_ADMISSION_H_

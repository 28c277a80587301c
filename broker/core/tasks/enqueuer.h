#ifndef PENSTOCK_BROKER_CORE_TASKS_ENQUEUER_H_
#define PENSTOCK_BROKER_CORE_TASKS_ENQUEUER_H_

#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/admission.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/open_block.h"
#include "broker/core/tasks/timers.h"
#include "broker/core/tenancy/producers.h"

namespace penstock::broker {

// Takes tasks in: repeated requests and duplicates are recognised, the rest goes into the batch's block.
class Enqueuer {
 public:
  // Handles EnqueueCommand::signals.
  class Signals {
   public:
    virtual ~Signals() = default;
    // Before any task is added.
    virtual absl::Status CheckSignals(const EnqueueCommand& command) = 0;
    virtual absl::Status DeliverSignals(const EnqueueCommand& command, EnqueueReply* reply) = 0;
  };

  Enqueuer(CoreContext& context, Timers& timers, Lifecycle& lifecycle, Dispatcher& dispatcher)
      : context_(context),
        lifecycle_(lifecycle),
        dispatcher_(dispatcher),
        block_(context, timers, lifecycle),
        admission_(context, lifecycle, dispatcher, block_) {
    lifecycle.set_admit_dead_letter(
        [this](const Place& place, uint64_t bytes) { return admission_.AdmitDeadLetter(place, bytes); });
  }

  void set_signals(Signals* signals) { signals_ = signals; }

  void Enqueue(const EnqueueCommand& command);
  // Like Enqueue, but returns the reply.
  absl::StatusOr<EnqueueReply> Submit(const EnqueueCommand& command);
  // None expires before its delay is over. `field` names them in the request; empty: there is one, "task".
  absl::Status CheckDelays(const std::vector<NewTask>& tasks, std::string_view field) const;
  // Each can fit its throttles. `field` is as in CheckDelays.
  absl::Status CheckCosts(const std::vector<NewTask>& tasks, std::string_view field) const;
  void Update(const UpdateTaskCommand& command);

  // Tasks that come in the place of another, in two steps: see Admission::Admit. Nothing but the end of `ending` may
  // happen between them.
  absl::Status Admit(const std::vector<NewTask>& tasks, TaskId ending, const QueueState* source = nullptr) {
    return admission_.Admit(tasks, ending, source);
  }
  absl::Status AdmitFollowUps(const std::vector<NewTask>& tasks, TaskId completed) {
    return admission_.AdmitFollowUps(tasks, completed);
  }
  std::vector<EnqueueResult> Add(const std::vector<NewTask>& tasks);

  // Enqueues a task whose request was acknowledged earlier, even if its queue is full or draining. `principal` may be
  // empty.
  absl::StatusOr<EnqueueResult> AddAcknowledged(const NewTask& task, const std::string& principal);
  // Enqueues a workflow's child, even if its queue is full or draining.
  TaskId AddChild(const NewTask& task, const Place& place);
  // Enqueues an event task, regardless of all limits.
  TaskId AddEvent(const NewTask& task) { return AddChild(task, admission_.ForcePlace(task)); }
  absl::StatusOr<Place> FindPlace(const NewTask& task) { return admission_.FindPlace(task); }

  // Called before anything else looks at lanes.
  void CloseBlock() { block_.Close(); }
  const tenancy::Producers& producers() const { return producers_; }
  // After the last command of a batch.
  void FlushProducers() { producers_.Flush(); }
  // The queue, made if need be. ResourceExhausted: too many queues.
  absl::StatusOr<QueueState*> QueueFor(std::string_view name) { return admission_.QueueFor(name); }
  absl::StatusOr<TypeId> TypeFor(std::string_view name, std::string_view labels = "", std::string_view queue = "") {
    return admission_.TypeFor(name, labels, queue);
  }
  // The queue is going away.
  void Forget(std::string_view queue) { admission_.Forget(queue); }

 private:
  // The key of the request ID of a command that has a principal.
  std::string RequestKeyOfPrincipal(const EnqueueCommand& command);
  EnqueueResult Add(const NewTask& task, const Admission::Candidate& candidate);
  EnqueueResult AddWithoutReservedHeaders(const NewTask& task, const Admission::Candidate& candidate);
  EnqueueResult AddWithKey(const NewTask& task, const Admission::Candidate& candidate);
  TaskId Store(const NewTask& task, const Place& place);
  // The task that has the unique key becomes what the new one is, if no worker has had it.
  bool Replace(TaskId holder, const NewTask& task, const Place& place);
  absl::StatusOr<UpdateReply> Change(const UpdateTaskCommand& command);
  // Applies a change that returns a dead letter to the queue in which it failed.
  absl::StatusOr<UpdateReply> ReturnDeadLetter(const Lifecycle::StoredTask& stored, Lifecycle::TaskChange change);

  CoreContext& context_;
  Lifecycle& lifecycle_;
  Dispatcher& dispatcher_;
  OpenBlock block_;
  Admission admission_;
  tenancy::Producers producers_{context_};
  Signals* signals_ = nullptr;
  Time unscoped_requests_end_ = 0;  // see RequestKeyOfPrincipal; 0: not set yet
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_ENQUEUER_H_

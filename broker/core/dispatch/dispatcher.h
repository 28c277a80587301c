#ifndef PENSTOCK_BROKER_CORE_DISPATCH_DISPATCHER_H_
#define PENSTOCK_BROKER_CORE_DISPATCH_DISPATCHER_H_

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "broker/core/dispatch/cooldowns.h"
#include "broker/core/dispatch/deliverer.h"
#include "broker/core/dispatch/lane_order.h"
#include "broker/core/dispatch/meters.h"
#include "broker/core/dispatch/ready_index.h"
#include "broker/core/dispatch/sessions.h"
#include "broker/core/quarantine/reservations.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/timers.h"

namespace penstock::broker {

// Why a worker is handed nothing now, or nothing of a certain queue and type.
enum class Unwilling : uint8_t {
  kNo,
  kAway,          // not connected
  kDraining,      // it takes no more
  kNoCredit,      // it has not asked for more
  kManyTasks,     // it holds as many as a worker may
  kNoTypeCredit,  // it runs as many of the type as it wants to
  kNoFreeSlot,    // it would have to wait at the worker, but a throttle counts it
  kAwaitsSlot,    // a throttled task is next, and needs a free slot
  kIsolating,     // it runs a suspect alone, or is being emptied for that
  kSendBudget,    // too many bytes of deliveries are unsent, to it or in total
};

// Chooses the next lane for whoever has credit: the most urgent priority, unless a lower one has earned a turn; within
// it, the queue and then the group that have used the least worker time; and of the group's lanes, the one whose head
// has waited longest. A lane whose queue is paused, that has nothing due, whose FIFO key is held, or whose type no
// connected worker handles, is not among the choices, so it is in nobody's way. What a throttle keeps back is found
// when it is its turn, and is not among the choices from then on until that throttle may be open again (meters.h).
// Tasks of started workflows may take the chosen lane's turn (broker/model/precedence.h).
class Dispatcher : public SessionObserver {
 public:
  Dispatcher(CoreContext& context, Lifecycle& lifecycle, Timers& timers, Meters& meters)
      : context_(context),
        meters_(meters),
        ready_(context.state),
        lifecycle_(lifecycle),
        deliverer_(context, lifecycle, timers, meters, ready_) {
    graphs_.takes_graphs = true;
    ready_.Add(&graphs_);
  }

  void set_sessions(Sessions* sessions) { sessions_ = sessions; }
  // Called with a poller whose turn it is; it calls FillPoll. False: nothing changed.
  void set_serve_poll(std::function<bool(Session*)> serve) { serve_poll_ = std::move(serve); }
  void set_epoch(uint64_t epoch) { deliverer_.set_epoch(epoch); }

  // After everything else in a batch: brings the lanes that changed up to date, then deals out until lanes or
  // credit are used up. Bounded work. False: there is more to do.
  bool Run();
  // Hands the graphs whose turn it is to the workflows, up to a bound per batch. True: it took some.
  bool StartGraphs();
  struct PollRoom {
    uint32_t max_tasks = 0;
    uint32_t free_slots = 0;  // tasks beyond these are prefetched
    size_t max_bytes = 0;
    std::span<const std::string> queue_order;  // as in pull::PollCommand
  };
  // Leases ready tasks to one poll, adding them to `message`. False: it found no lane to serve.
  bool FillPoll(Session* poller, const PollRoom& room, SessionMessage& message);
  bool HasReady(const Session& session) {
    ready_.Attach(session.subscription);
    return ReadyIndex::HasReady(*session.subscription);
  }
  // Workers may now prefetch tasks that a throttle counted before.
  void ThrottlesChanged();
  // After a recovery: which lanes have something to give.
  void Restore();
  // The queue was paused or resumed, or its settings changed.
  void RefreshQueue(const QueueState& queue);
  // It gives up its oldest tasks when it is full from now on, or does not any more: looks at all of its lanes.
  void RefreshDropOrder(const QueueState& queue);
  // The queue was deleted.
  void Forget(const QueueState& queue) {
    sessions_->stuck_holds().EndInQueue(queue.id);
    ready_.Forget(queue);
    drop_order_.Forget(queue.id);
    held_back_.Forget(queue.id);
  }
  // The lane is going away.
  void Drop(Lane* lane);

  // Whether the queue can give up so many tasks, and so many bytes of them, to make room: no started workflow, none of
  // a FIFO key, and none that is not due. Called before its tasks are counted in this batch.
  bool CanDrop(const QueueState& queue, uint64_t tasks, uint64_t bytes);
  // Gives up the oldest until so many tasks and bytes are gone. They are dead; returns them.
  std::vector<TaskId> DropOldest(QueueState* queue, uint64_t tasks, uint64_t bytes);

  // A running task ended, or is given back. REQUIRES: it was charged, or is counted.
  void Settle(const Lease& lease);

  // Brings the lanes that changed in this batch up to date; Run does it first of all.
  void Prepare();

  // --- what it decides by, for who explains or estimates what it will do (explainer.h, estimator.h) ---
  bool stopped() const { return stopped_; }
  Unwilling WhyNot(const Session& session, const TaskPlace& place) const;
  Deliverer& deliverer() { return deliverer_; }
  const quarantine::Reservations& reservations() const { return reservations_; }
  Meters& meters() { return meters_; }
  const Cooldowns& cooldowns() const { return cooldowns_; }
  const ReadyIndex& ready() const { return ready_; }
  const Sessions& sessions() const { return *sessions_; }
  // The workers for a queue and type.
  struct WorkersFor {
    Subscription::Workers fitting;
    std::vector<Subscription*> subscriptions;  // of these
    uint32_t without_labels = 0;               // if none fits: connected workers that only lack labels
    std::vector<std::string> missing;          // labels that the best of those lacks
    uint32_t retiring = 0;                     // if none fits: connected workers that would, but are retiring

    // The sessions of `subscriptions`, sorted by number.
    std::vector<const Session*> ListSessions() const;
  };
  WorkersFor FindWorkers(const QueueState& queue, TypeId type) const;
  Subscription::Backlog CountBacklog(Subscription* subscription) const;
  // Since when the oldest available task has waited, or kNever. REQUIRES: Prepare was called.
  Time OldestSince(QueueState* queue);

  // What only the dispatcher knows of a queue: since when its oldest task has waited, types that wait and that nobody
  // handles, and what is cooled. REQUIRES: Prepare was called.
  void Describe(QueueState* queue, QueueView* view);

  void SessionConnected(Session* session) override;
  void SessionChanged(Session* session) override;
  void SessionEnds(Session* session) override;
  void TaskRan(const Lease& lease, Span run_duration) override {
    if (lease.charged > 0) ready_.Learn(lease.type, run_duration);
    context_.state.AddRun(context_.state.BaseType(lease.type), run_duration);
  }
  breaker::RetryTerms CountOutcome(const Lease& lease, const ErrorText* error) override {
    return meters_.CountOutcome(lease, error);
  }
  void HandlerCools(const Lease& lease, CoolScope scope, Time until, SessionMessage* message) override {
    cooldowns_.Start(lease, scope, until, message);
  }

  // Stops handing out, for a shutdown.
  void Stop() { stopped_ = true; }

 private:
  std::vector<ReleaseView> DescribeReleases(const QueueState& queue) const;
  bool Deal();
  void Refresh(Lane* lane);
  // Something keeps the lane's tasks from being ready: they wait all the same.
  void HoldBack(Lane* lane);
  // Lanes that changed in this batch.
  void RefreshChanged(QueueId only);
  // Gives one session tasks of one lane. False: it takes nothing that is ready.
  bool ServeOne(Subscription* subscription);
  // Serves one session or poll.
  ReadyIndex::Served Serve(Subscription* subscription);
  Subscription::Workers& CountWorkers(Subscription* subscription) const;
  // As Deliverer::Deliver. If the send budget allows nothing, the session's account is blocked afterwards.
  uint32_t DeliverWithinBudget(Lane* lane, const Deliverer::Head& head, Session* session, uint32_t count);
  // Gives free send budget to the sessions that have waited for it. False: the batch is full.
  bool ServeBudgetWaiters();
  // How many tasks the next turn of a group has. It may be the rest of another lane's, which then replaces `lane`.
  uint32_t ResumeTurn(Lane** lane);
  // The next of the lanes that the session takes.
  Choice ChooseLane(Subscription* subscription, const Session& session);
  // Moves the choice to the first of these queues that has a lane of the same priority.
  void PreferEarlierQueue(const Session& poller, std::span<const std::string> queues, Choice* choice);
  struct Turn {
    Lane* lane = nullptr;
    uint32_t max_tasks = UINT32_MAX;
    Lane* overtaken = nullptr;  // the lane whose turn it was, if that is another
  };
  // Who gets the turn of the chosen lane. EndTurn follows the delivery, before the lane is refreshed.
  Turn BeginTurn(const Session& session, const Choice& choice);
  Turn Overtake(const Session& session, Lane* chosen);
  void EndTurn(const Choice& choice, const Turn& turn, uint32_t given);
  // The lane that the session is reserved for. If there is none, or it cannot be served, the reservation ends.
  Choice ReservedLane(Subscription* subscription, const Session& session);
  // Whether the session may get a suspect of this class, now or once it is empty.
  bool TakesSuspect(const Session& session, const LaneClass& lane_class) const;
  Unwilling WhyNot(const Session& session, const LeaseList& leases) const;
  Unwilling WhyNot(const Session& session, int tier, const TaskPlace& place) const;
  // Whether the lane is ready and throttled, so that its next task cannot be prefetched.
  bool NeedsFreeSlot(const Lane& lane) const;
  // The next lane of a class that the session would take in this tier; null: none.
  Lane* FirstTaken(const Session& session, int tier, const LaneClass& lane_class) const;
  // The same for a share. The lane may be one that needs a free slot, which the session then has to wait for.
  Lane* FirstTaken(const Session& session, const Share& share) const;
  // Since when the lane that would follow `lane` in its group has been ready, or kNever.
  Time NextOldestSince(const Session& session, const Share& share, const Lane& lane) const;
  // The next lane at a priority that throttles let go; those that they do not wait, out of the way.
  Choice FirstOpen(Subscription* subscription, int urgency, ReadyIndex::Choose choose);
  // True: a throttle or pause applies to the ready lane, which now waits for it.
  bool ParkIfClosed(Lane* lane);
  // Lets some of those look again that wait for a throttle. False: nobody.
  bool Unpark();
  void Enlist(Session* session);
  void Delist(Session* session);

  CoreContext& context_;
  Meters& meters_;
  ReadyIndex ready_;
  Lifecycle& lifecycle_;
  Deliverer deliverer_;
  LaneOrder drop_order_;  // of queues that give up their oldest tasks: lanes that may give one; none of FIFO keys
  // Lanes with tasks that wait but are not ready: another has their key, or a meter of their group or key is closed.
  LaneOrder held_back_;
  quarantine::Reservations reservations_;
  Sessions* sessions_ = nullptr;
  absl::btree_map<std::string, std::unique_ptr<Subscription>> subscriptions_;  // by queues and types
  Subscription graphs_;
  int graphs_started_ = 0;  // in this batch
  struct CutTurn {
    LaneId lane;
    uint32_t left = 0;
  };
  CutTurn cut_turn_;
  uint64_t next_turn_ = 1;
  uint32_t next_subscription_ = 1;
  bool stopped_ = false;
  uint64_t version_ = 1;  // a change invalidates Subscription::workers
  // Set if ServeOne depended on more than the ready classes, the credit of its sessions and the throttles' definitions.
  mutable bool revisit_ = false;
  Cooldowns cooldowns_{context_, lifecycle_, meters_};
  std::function<bool(Session*)> serve_poll_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_DISPATCHER_H_

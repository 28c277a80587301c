#ifndef PENSTOCK_BROKER_CORE_DISPATCH_SESSIONS_H_
#define PENSTOCK_BROKER_CORE_DISPATCH_SESSIONS_H_

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "broker/core/send_budget/budget.h"
#include "broker/core/state/core_context.h"
#include "broker/core/stuck/holds.h"
#include "broker/core/tasks/enqueuer.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/watchers.h"
#include "broker/core/tenancy/shared_limit.h"

namespace penstock::broker {

struct Subscription;

// A worker process's connection, which outlives its stream.
struct Session {
  SessionNumber number;
  std::string id;  // the secret
  std::string worker_name;
  std::vector<std::string> queues;
  std::vector<HandledType> types;
  uint32_t concurrency = 1;
  Span lease = 0;
  std::string host;
  int32_t pid = 0;
  std::string version;
  std::map<std::string, std::string> labels;
  std::string release;
  bool retiring = false;
  Time connect_time = 0;
  std::string newer_record;  // see IfNewer (storage/records.h)

  bool durable_steps = false;       // known while it is connected
  bool is_library = false;          // likewise; see OpenSessionCommand
  bool reports_starts = false;      // it has reported one since the broker started
  Ticket stream;                    // empty: not connected
  Span last_heard = 0;              // elapsed
  Span deadline = 0;                // elapsed: when its tasks go to others
  Span noted_deadline = 0;          // its entry among the deadlines, at or before `deadline`; 0: none
  bool draining = false;            // it said so, or an operator did
  bool awaited = false;             // not heard of since the broker started
  std::vector<TaskId> stuck_tasks;  // sorted
  bool stuck_known = false;         // the stream's first request, which lists any stuck tasks, has arrived
  // When core/timeouts/ first failed one of its attempts, if it has sent neither an outcome nor credit since.
  Time hung_since = kNever;

  // For the dispatcher:
  uint64_t credit = 0;
  absl::flat_hash_map<std::string, uint64_t> type_credits;  // of limited types
  Subscription* subscription = nullptr;
  // Its place among the takers of its subscription (dispatcher.h); turn 0: it is not among them.
  uint64_t turn = 0;
  int tier = 0;
  uint32_t load = 0;
  send_budget::Account* send_account = nullptr;  // of its stream; null without a stream or a budget
  Span stall_timeout = send_budget::kFirstStallTimeout;

  // A poller (core/pull/README.md) has no ID, stream or deadline, and counts as connected while it exists.
  bool pull = false;
  bool sqs = false;
  bool only_prefetches = false;  // none of its polls has a free slot
  uint32_t waiting_polls = 0;
  uint32_t declared_concurrency = 0;  // by its last poll

  bool connected() const { return !stream.empty() || pull; }
};

// What the sessions tell the dispatcher; it is one of them that has something to tell.
class SessionObserver {
 public:
  virtual ~SessionObserver() = default;
  virtual void SessionConnected(Session* session) = 0;
  // Credit, connection or draining changed.
  virtual void SessionChanged(Session* session) = 0;
  virtual void SessionEnds(Session* session) = 0;
  // A task ran for so long.
  virtual void TaskRan(const Lease& lease, Span run_duration) = 0;
  // The handler of a running task wants what shares this with it left alone until then.
  virtual void HandlerCools(const Lease& lease, CoolScope scope, Time until, SessionMessage* message) = 0;
  // An attempt under a throttle has failed, or succeeded if `error` is null.
  virtual breaker::RetryTerms CountOutcome(const Lease& lease, const ErrorText* error) = 0;
};

// Who is connected, and what becomes of the tasks of those who are not. docs/reference/task-lifecycle.md
// says it in words.
class Sessions {
 public:
  Sessions(CoreContext& context, Enqueuer& enqueuer, Lifecycle& lifecycle, Watchers& watchers,
           SessionObserver& observer, Meters& meters)
      : context_(context),
        enqueuer_(enqueuer),
        lifecycle_(lifecycle),
        watchers_(watchers),
        observer_(observer),
        stuck_holds_(context, lifecycle, meters),
        cost_ledger_(meters.ledger()) {}

  // Returns the outcome that a callback has reported for the running attempt, or null. It replaces the worker's.
  using FindCallbackOutcome = std::function<std::shared_ptr<TaskOutcome>(const Lease&)>;
  void set_find_callback_outcome(FindCallbackOutcome find) { find_callback_outcome_ = std::move(find); }
  // Completes a task and enqueues its admitted follow-up tasks, one of which may inherit its signals.
  using CompleteWithFollowUps =
      std::function<tenancy::ProducerChanges(Lease*, std::string_view worker, const TaskOutcome&)>;
  void set_complete_with_follow_ups(CompleteWithFollowUps complete) { complete_with_follow_ups_ = std::move(complete); }

  // Reports a failure, or a success if `error` is null, to the task's circuit breakers.
  breaker::RetryTerms CountOutcome(const Lease& lease, const ErrorText* error) {
    return lease.metered ? observer_.CountOutcome(lease, error) : breaker::RetryTerms();
  }

  void Open(const OpenSessionCommand& command);
  void Input(const SessionInput& input);
  void Broken(const SessionBroken& broken);
  void Release(const DeliveriesReleased& released);
  void Drain(const DrainWorkerCommand& command);

  // A recorded session, after a restart of the broker: it has the reclaim window to come back.
  void Restore(const records::SessionRecord& record, SessionNumber number);

  // As if each connected worker had just been heard: in time that was skipped, none could speak.
  void RenewConnected();
  // Ends sessions whose time has run out; bounded work. False: there is more to do.
  bool Tick();
  // Elapsed time of the next deadline, or kNever.
  Span next_deadline() const {
    return std::min(deadlines_.empty() ? kNever : deadlines_.begin()->first, budget_.next_check());
  }

  stuck::Holds& stuck_holds() { return stuck_holds_; }
  send_budget::Budget& budget() { return budget_; }
  const send_budget::Budget& budget() const { return budget_; }

  Session* Find(SessionNumber number);
  const absl::btree_map<SessionNumber, std::unique_ptr<Session>>& all() const { return sessions_; }

  // It has been silent since a redelivery to another worker that was lost unanswered. Both may be on a host that is
  // down, so its loss would prove nothing about a suspect.
  bool MayBeDown(const Session& session) const { return session.last_heard < unanswered_redelivery_; }

  // Asks the session that runs a task to cancel it.
  void SendCancel(const Lease& lease);

  // --- for core/timeouts/; both tell the worker that it has lost the lease ---
  // Fails the attempt. `start`: when its handler is assumed to have started.
  void TimeOut(Session* session, Lease* lease, Time start);
  // Undoes a delivery that has not started.
  void Recall(Session* session, Lease* lease);

  // --- for core/pull/ ---
  Session* AddPoller();
  // REQUIRES: it has no leases.
  void RemovePoller(Session* session);
  // Starts the attempt and notifies watchers.
  void StartNow(const Session& session, Lease* lease);
  void Record(const Session& session);
  void ApplyOutcome(Session* session, const TaskOutcome& reported, SessionMessage& message);
  // For a worker that will not report: ends the attempt if its callback has arrived, and returns whether it has.
  bool ApplyCallbackOutcome(Session* session, const Lease& lease);
  void ApplyLog(Session* session, const LogReport& report, SessionMessage& message);
  void ApplyProgress(Session* session, const ProgressReport& report, SessionMessage& message);

 private:
  Session* Add();
  void SetDeadline(Session* session, Span deadline);
  void Renew(Session* session);
  void ForgetDeadline(const Session& session);
  void Resume(Session* session, const OpenSessionCommand& command);
  void End(Session* session, bool goodbye);
  void LeaveStream(Session* session);
  // Returns whether the request ends a pause of its deliveries.
  bool UpdateAccount(send_budget::Account* account, const SessionInput& input);
  // The worker no longer has the task, and has reported no outcome.
  void TakeBack(Session* session, Lease* lease);
  void TellLeaseLost(const Session& session, const Lease& lease);
  void SetStuckTasks(Session* session, std::vector<TaskId> tasks);
  // The lease if it is the session's current one; otherwise null, and the refusal is noted.
  Lease* CurrentLease(const Session& session, TaskId task, FencingToken token, SessionMessage& message);
  // The worker has begun to run it.
  void Start(Lease* lease, Time start_time);
  // It was started: how long it had waited.
  static void NoteWait(const Lease& lease, QueueTimes* times, stats::Tally* tally);
  // A completion that brings tasks: both, or neither; then the task is rejected.
  // Starts a cooldown of the task's type if handlers add more to `target` than its quotas allow.
  void PaceHandlers(const Lease& lease, const QueueState& target);
  void CompleteAndEnqueue(Lease* lease, const Session& session, const TaskOutcome& reported, SessionMessage& message);

 public:
  using Progress = RunProgress;
  // Null if the running task has reported none.
  const Progress* ProgressOf(TaskId task) const;

 private:
  CoreContext& context_;
  Enqueuer& enqueuer_;
  Lifecycle& lifecycle_;
  Watchers& watchers_;
  SessionObserver& observer_;
  stuck::Holds stuck_holds_;
  costs::Ledger& cost_ledger_;
  FindCallbackOutcome find_callback_outcome_;
  CompleteWithFollowUps complete_with_follow_ups_;
  absl::btree_map<SessionNumber, std::unique_ptr<Session>> sessions_;
  absl::flat_hash_map<std::string, Session*> by_id_;
  absl::flat_hash_map<Ticket, Session*> by_stream_;
  absl::btree_set<std::pair<Span, SessionNumber>> deadlines_;
  Span unanswered_redelivery_ = 0;  // elapsed time; see MayBeDown
  tenancy::SharedLimit count_limit_{context_, context_.options.max_sessions};
  send_budget::Budget budget_{context_.options.send_budget_bytes};
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_SESSIONS_H_

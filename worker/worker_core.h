#ifndef PENSTOCK_WORKER_WORKER_CORE_H_
#define PENSTOCK_WORKER_WORKER_CORE_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/node_hash_map.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/task_id.h"
#include "worker/failure_log.h"
#include "worker/follow_ups.h"
#include "worker/hooks/attempt.h"
#include "worker/monitoring/metrics.h"
#include "worker/options.h"
#include "worker/outcome.h"
#include "worker/prefetch.h"
#include "worker/report_text.h"
#include "worker/task_context.h"

namespace penstock {

// What the runtime decides, without threads, clock or network: how many tasks to ask for, what to tell the broker, what
// timed out, what to hand back. Time is elapsed since any start. BrokerSession guards it and does as it says.
//
// A task is one of ours from its delivery until its outcome is decided. Decided means told: the outcome is pending,
// then sent, then acknowledged. A handler that is still in it by then (its time was up, its lease is lost, the worker
// ended) is given up: it keeps its slot until it returns or is found stuck, and what it returns is nobody's business.
// Meanwhile the same task may come again under a newer lease.
class WorkerCore {
 public:
  using LeaseKey = std::pair<TaskId, uint64_t>;

  struct Options {
    int concurrency = 8;
    int prefetch = 8;       // at least
    int prefetch_most = 8;  // while tasks are short
    absl::Duration lease = absl::Seconds(30);
    absl::Duration reconnect_min = absl::Milliseconds(100);
    absl::Duration reconnect_max = absl::Seconds(10);
    std::map<std::string, int> type_limits;  // types with a max_concurrency of their own
    // Types that run in batches: how long a task may wait for company. It waits for a slot only after that.
    std::map<std::string, absl::Duration> batch_waits;
    // Types whose attempts fail when their handler has ended, or so long after the run timeout (HandlerOptions).
    std::map<std::string, absl::Duration> end_graces;
    bool release_prefetched = true;  // tasks that wait long for a slot go back
    int max_stuck = 8;
  };

  struct ProgressReport {
    TaskId task;
    uint64_t token = 0;
    double percent = 0;
    std::string text;
    std::optional<std::string> checkpoint = {};  // absent: what was saved stays
    FollowUpPrefix follow_ups = {};              // of the checkpoint
  };
  // One outcome on its way.
  struct OutcomeReport {
    TaskId task;
    uint64_t token = 0;
    Outcome outcome;
    absl::Duration run_duration;  // zero: it never started
    // The last progress and the checkpoint, or null. Sent again if the connection breaks before the acknowledgement.
    std::shared_ptr<const ProgressReport> last_report = {};
    monitoring::AttemptStats* uncounted = nullptr;  // a completion counts once the broker has accepted it
    std::shared_ptr<worker_hooks::Attempt> hooks = {};
    AttemptLabel label = {};
    bool logged = false;  // as a failed attempt
  };
  struct LogReport {
    TaskId task;
    uint64_t token = 0;
    std::vector<std::pair<absl::Time, std::string>> lines;
  };
  // What the next request carries.
  struct Frame {
    int credit = 0;
    std::vector<std::pair<std::string, int>> type_credits;
    std::vector<std::pair<TaskId, uint64_t>> starts;
    std::vector<const OutcomeReport*> outcomes;  // valid until the next call
    std::vector<ProgressReport> progress;
    std::vector<LogReport> logs;
    uint64_t number = 0;
    bool stuck_changed = false;
    std::vector<TaskId> stuck;
    bool draining = false;
  };
  struct HeldTask {
    TaskId task;
    uint64_t token = 0;
    bool started = false;
  };
  // A handler to be asked to end.
  struct Cancel {
    TaskId task;
    uint64_t token = 0;
    CancelReason reason;
  };

  explicit WorkerCore(Options options);

  // --- the connection ---
  // What a Hello tells of tasks held from before.
  std::vector<HeldTask> Held() const;
  // A task that waits or runs here, its outcome not yet known.
  bool Holds(TaskId task) const { return tasks_.contains(task); }
  // A Hello goes out on a new stream.
  void OnHello(absl::Duration now) { give_up_hello_at_ = now + kWelcome; }
  // Whether the stream is to be given up, for nobody answers its Hello. Says so once.
  bool GiveUpHello(absl::Duration now);
  // How long it waits for a welcome. A connection that lives says nothing of who is behind it.
  static constexpr absl::Duration kWelcome = absl::Seconds(30);
  // The stream is open: all is told anew. `lost` is not ours; in a new session nothing is. Returns whom to cancel.
  std::vector<Cancel> OnWelcome(bool resumed, absl::Duration lease, const std::vector<TaskId>& lost,
                                const std::vector<TaskId>& cancelled, absl::Duration now);
  // What the broker keeps of what handlers say.
  void SetLimits(const ReportLimits& limits) { limits_ = limits; }
  const ReportLimits& limits() const { return limits_; }
  void OnDisconnected();
  // The session has ended without us: everything was given to others. Returns whom to cancel.
  std::vector<Cancel> OnSessionLost(absl::Duration now);
  // How long to wait before connecting again: from 0 to a bound that doubles, as `draw` from [0, 1) says. Full jitter:
  // many workers of one broker must not come back at once. Never long while it has tasks, or it would come too late for
  // them.
  absl::Duration NextBackoff(double draw);

  // --- from the broker ---
  // False: it is not wanted (the worker drains) and goes back. A task that is delivered while we believe to hold it was
  // taken from us in between: `cancels` gets its old handler.
  bool OnDelivery(const TaskDelivery& task, absl::Duration now, std::vector<Cancel>* cancels);
  void OnAcknowledged(uint64_t frame);
  // The broker has rejected a report. If that was a completion, it counts as `counted`, and is logged as a failed
  // attempt; the result is then true.
  bool OnRefused(TaskId task, uint64_t token, monitoring::AttemptOutcome counted, const std::string& message = {},
                 bool permanent = false);
  // The lease is not ours any more. Returns whom to cancel.
  std::optional<Cancel> OnStale(TaskId task, uint64_t token, absl::Duration now);
  std::optional<Cancel> OnCancelled(TaskId task);

  // --- from the handlers ---
  // Before OnStart of a last attempt: sends its start in a numbered frame. If the handler ran before the broker has
  // recorded the start, and crashed the process, the task would run once too often.
  void AnnounceStart(TaskId task, uint64_t token);
  // False once that frame is acknowledged, or the task is no longer held.
  bool AwaitsAcknowledgement(TaskId task, uint64_t token) const { return announced_.contains({task, token}); }
  bool has_announced_starts() const { return !announced_.empty(); }
  // False: it shall not start (handed back, lost).
  bool OnStart(TaskId task, uint64_t token, absl::Duration now);
  // After OnStart. The core releases `hooks` when the outcome is acknowledged or can no longer be sent.
  void SetHooks(TaskId task, uint64_t token, std::shared_ptr<worker_hooks::Attempt> hooks);
  // A new step has reset the task's count of attempts.
  void OnAttemptsReset(TaskId task, uint64_t token);
  // A step has made progress. Does nothing once the attempt has timed out.
  void RestartRunTimeout(TaskId task, uint64_t token, absl::Duration timeout, absl::Duration now);
  // The body of a step has outlived its timeout, or such a body has returned. Its handler counts as stuck meanwhile.
  void OnStuckBody(TaskId task, uint64_t token, bool stuck);
  // The hooks of an attempt whose outcome is unacknowledged. Null: there are none.
  worker_hooks::Attempt* HooksOfSent(TaskId task, uint64_t token);
  // The handler returned: its slot is free.
  // `ran`: the handler's own time, without its thread's waits for the runtime's locks. Its group is charged with it.
  void OnFinish(TaskId task, uint64_t token, Outcome outcome, absl::Duration now,
                absl::Duration ran = absl::InfiniteDuration());
  void OnProgress(TaskId task, uint64_t token, double percent, std::string text);
  // InvalidArgument: it is too large, and what was saved stays.
  absl::Status OnCheckpoint(TaskId task, uint64_t token, std::string checkpoint, const FollowUpPrefix& follow_ups = {});
  absl::Status CheckCheckpoint(const std::string& checkpoint, const FollowUpPrefix& follow_ups) const;
  void OnLog(TaskId task, uint64_t token, absl::Time time, std::string line);

  // --- time ---
  // Attempts whose time is up fail, at once or after their type's end_grace; their handlers keep their slots. Tasks
  // that were taken ahead because others were short, and wait for long now, go back. Returns whom to cancel.
  std::vector<Cancel> OnTime(absl::Duration now);
  // Returns the runs that have just proved stuck, and whose slots are replaced. They keep their types' slots.
  std::vector<LeaseKey> ReplaceStuck(absl::Duration now);
  // A handler was stuck beyond the max_stuck replaced ones, or all slots of a limited type were stuck.
  bool too_many_stuck() const { return too_many_stuck_; }
  // That type, or an empty string.
  const std::string& stuck_type() const { return stuck_type_; }
  // When OnTime or BuildFrame next has something to do of itself.
  absl::Duration NextDeadline() const;

  // --- the end ---
  // Takes no more tasks. What has not started goes back.
  void Drain();
  // Whom a shutdown cancels.
  std::vector<Cancel> RunningTasks() const;
  // Running tasks that have not ended are handed back; what their handlers return later is ignored.
  void HandBackRunning(absl::Duration now);

  // Something is to be told, or the lease wants renewing.
  bool WantsFrame(absl::Duration now) const;
  // What there is to tell: about `bytes`, or one outcome, however large, with a quarter of them. Never more than
  // limits().message.
  Frame BuildFrame(absl::Duration now, size_t bytes);

  bool draining() const { return draining_; }
  // Tasks that wait or run here.
  size_t held() const { return tasks_.size(); }
  // Handlers that run, given up or not.
  int running() const { return running_; }
  // Those of them that are past their run timeout, or in the body of a step that is past its own.
  int stuck() const;
  // Outcomes that were not told, or not acknowledged yet.
  size_t unconfirmed() const;
  bool settled() const { return pending_.empty() && unacknowledged_.empty(); }
  // Besides, no task is ours any more. Handlers that were given up may still run.
  bool idle() const { return tasks_.empty() && settled(); }
  // Attempts that started and ended, by task type.
  const absl::node_hash_map<std::string, monitoring::AttemptStats>& attempts() const { return attempts_; }

 private:
  struct Task {
    uint64_t token = 0;
    std::string type;
    AttemptLabel label;  // without its type
    bool started = false;
    absl::Duration start;
    absl::Duration deadline = absl::InfiniteDuration();  // of the run, then of its end
    absl::Duration run_timeout;
    bool timed_out = false;
    bool announced = false;  // by AnnounceStart
    size_t log_bytes = 0;
    // As told last, for a report tells all at once. Told again on a new stream: nobody acknowledges reports, and a
    // broker that was started anew knows nothing of percent and text.
    double percent = 0;
    std::string text;
    std::optional<SavedCheckpoint> checkpoint;
    std::shared_ptr<worker_hooks::Attempt> hooks;
  };
  struct Waiting {
    TaskId task;
    uint64_t token = 0;
    absl::Duration since;  // when it could have started, had there been a slot
  };
  struct GivenUp {
    std::string type;
    bool stuck = false;       // by timeout: told to the broker
    absl::Duration deadline;  // when the attempt timed out, or would have
    bool replaced = false;
  };

  Task* Find(TaskId task, uint64_t token);
  void Report(TaskId task, Task& state, Outcome outcome, absl::Duration now);
  // Logs the outcome if it fails the attempt, once.
  void LogIfFailed(OutcomeReport& report) const;
  void CheckStuckLimits();
  // What is told of the task's progress next.
  ProgressReport& ReportOf(TaskId id, const Task& task);
  // The outcome of an attempt whose time was up.
  static Outcome TimedOut(const Task& task);
  // Ends our holding of a task. A started one keeps its slot until its handler returns.
  void Drop(TaskId task, bool stuck);
  // The broker gave it to others. Returns whom to cancel.
  std::optional<Cancel> Lose(TaskId task, absl::Duration now);
  void FreeSlot(const std::string& type);
  int Capacity() const { return options_.concurrency + (prefetch_suspended_ ? 0 : prefetch_.value()); }
  // Tasks that have a slot or wait for one.
  int Load() const { return static_cast<int>(tasks_.size() + given_up_.size()) - replaced_; }
  bool IsWaiting(const Waiting& waiting);
  bool HasSurplus() const { return options_.release_prefetched && !waiting_.empty() && Load() > options_.concurrency; }
  // Forgets those that wait no more: at the front, and all when they are many.
  void TrimWaiting();
  void ForgetStarted();
  void HandBackSurplus(absl::Duration now);
  bool StartsAreDue(absl::Duration now) const { return !starts_.empty() && now >= starts_due_; }
  int FreeCredit() const;
  // The bytes of a message that are left for the parts of a frame.
  size_t MessageRoom() const;
  size_t CheckpointMax() const;
  bool CheckpointFits(const std::string& checkpoint, const FollowUpPrefix& follow_ups) const;
  // Adds `part` to `size` if the message has room for it, or is still empty.
  bool Reserve(size_t part, size_t* size) const;
  // Shortens or replaces an outcome that the broker would never accept.
  void MakeSendable(Outcome* outcome) const;
  // How the outcome counts in the metrics: a completion that cannot be sent is a failure.
  monitoring::AttemptOutcome Classify(const Outcome& outcome) const;
  void TakeStuck(size_t* size, Frame* frame);
  void TakeTypeCredits(size_t* size, Frame* frame);
  void TakeStarts(size_t* size, Frame* frame);
  void TakeReports(size_t bytes, size_t* size, Frame* frame);
  void TakeOutcomes(size_t bytes, size_t* size, Frame* frame);

  const Options options_;
  ReportLimits limits_;
  absl::Duration lease_;
  bool connected_ = false;
  absl::Duration give_up_hello_at_ = absl::InfiniteDuration();
  bool draining_ = false;
  bool draining_told_ = false;
  int failures_ = 0;
  absl::Duration last_sent_;
  int outstanding_credit_ = 0;  // granted and not delivered yet
  bool credit_due_ = false;     // a slot came free that no outcome tells of
  absl::flat_hash_map<std::string, int> outstanding_types_;
  absl::flat_hash_map<std::string, int> held_types_;  // of limited types: slots taken
  absl::flat_hash_map<TaskId, Task> tasks_;           // ours, waiting or started
  absl::flat_hash_map<LeaseKey, GivenUp> given_up_;   // hold slots too
  // Deliveries in the order in which they start; those that wait no more stay until they come to the front.
  std::deque<Waiting> waiting_;
  Prefetch prefetch_;
  bool prefetch_suspended_ = false;  // from a release until a handler finishes quickly
  int running_ = 0;
  int replaced_ = 0;  // of given_up_
  bool too_many_stuck_ = false;
  std::string stuck_type_;
  std::map<LeaseKey, int> stuck_bodies_;  // how many each run has
  bool stuck_changed_ = false;
  std::set<std::string> queues_;                           // for AttemptLabel
  std::string_view last_queue_;                            // one of them
  std::set<std::pair<absl::Duration, TaskId>> deadlines_;  // of started tasks

  std::vector<LeaseKey> starts_;            // not told yet
  absl::Duration starts_due_;               // when they are worth a message of their own
  int short_runs_ = 0;                      // in a row, the last ones
  std::map<LeaseKey, uint64_t> announced_;  // unacknowledged starts and their frames; 0: not sent yet
  std::deque<OutcomeReport> pending_;
  std::deque<std::pair<uint64_t, std::deque<OutcomeReport>>> unacknowledged_;  // by frame
  uint64_t next_frame_ = 1;
  std::map<TaskId, ProgressReport> progress_;  // the newest of each task
  std::map<TaskId, LogReport> logs_;
  absl::node_hash_map<std::string, monitoring::AttemptStats> attempts_;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_WORKER_CORE_H_

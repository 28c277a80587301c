#ifndef PENSTOCK_BROKER_CORE_TASKS_LIFECYCLE_H_
#define PENSTOCK_BROKER_CORE_TASKS_LIFECYCLE_H_

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/core/dead_hooks/notifier.h"
#include "broker/core/events/emitter.h"
#include "broker/core/state/core_context.h"
#include "broker/core/stuck/table.h"
#include "broker/core/tasks/attempt_end.h"
#include "broker/core/tasks/place.h"
#include "broker/core/tasks/record_pool.h"
#include "broker/core/tasks/run_progress.h"
#include "broker/core/tasks/timers.h"
#include "broker/core/tasks/watchers.h"
#include "broker/model/breaker.h"
#include "broker/model/key_scope.h"
#include "broker/model/task_checkpoint.h"
#include "broker/storage/task_records.h"

namespace penstock::broker {

namespace files {
class TaskFiles;
}  // namespace files
namespace output {
class Streams;
}  // namespace output

// Every way a task's state changes after its enqueue and delivery: docs/reference/task-lifecycle.md shows the picture.
// The plain path (completed at the first attempt) writes nothing of its own: a bit, and a line in the commit's history.
// Everything else writes a TaskRecord, which goes into that line when the task completes.
class Lifecycle {
 public:
  Lifecycle(CoreContext& context, Timers& timers, Watchers& watchers)
      : context_(context), timers_(timers), watchers_(watchers) {}

  // A task as the store has it: its block's slot and its record, if it has one.
  struct StoredTask {
    TaskId id;
    std::shared_ptr<const TaskBlock> block;  // null: the block is gone, the record remains
    std::unique_ptr<records::TaskRecord> record;
    LaneKey lane;
    uint64_t group = 0;  // Lane::group, if its lane has to be made anew
    TypeId type;
    uint8_t priority = 0;
    std::shared_ptr<const ChangedTask> changed;  // null: it is as its slot says
    const SlotExtras& extras() const { return changed != nullptr ? changed->extras : block->extras(id.slot()); }
    std::string_view spec() const {
      return changed != nullptr ? std::string_view(changed->record.spec()) : block->spec(id.slot());
    }
    // Completed and cancelled tasks have given up their slot.
    bool has_spec() const {
      return block != nullptr && (!record || dead() || !IsFinal(static_cast<State>(record->state())));
    }
    bool dead() const { return record && static_cast<State>(record->state()) == State::kDead; }
    // Also true once it is due, until it is delivered.
    bool blocked() const { return record && static_cast<State>(record->state()) == State::kBlocked; }
    // Also true while it is tried again.
    bool stopped() const { return record && record->has_stop(); }
    // Its run time is only the next check for an obstacle; see lifecycle_parked.cc.
    bool parked() const {
      return record && record->parked_until() != 0 && record->parked_until() == record->run_time();
    }
    // What it counts in QueueState::waiting_bytes while it waits.
    uint64_t waiting_bytes() const { return block == nullptr || blocked() ? 0 : spec().size(); }
    // Its state until it is due.
    State state_until_due() const {
      const bool retryable = record && static_cast<State>(record->state()) == State::kRetryable;
      return blocked() ? State::kBlocked : retryable ? State::kRetryable : State::kScheduled;
    }
  };

  // How workflows (flows/flows.h) learn about tasks that have a parent or a journal.
  class Workflows {
   public:
    virtual ~Workflows() = default;
    // `data` and `type` are the result and its media type, or an error's message and type.
    struct ChildEnd {
      bool completed = false;
      std::string_view data;
      std::string_view type;
      bool has_files = false;  // it may have outputs
    };
    virtual void ChildEnded(TaskId child, const flows::ParentLink& parent, const ChildEnd& end) = 0;
    // A run of the child has failed, or has paused without a failure if `error` is null.
    virtual void ChildRunEnded(TaskId child, const flows::ParentLink& parent, const ErrorText* error) = 0;
    // The task is about to end. True: it must be blocked until its children have ended.
    virtual bool DeferEnd(TaskId task, State state, DeadReason reason, std::string_view result,
                          std::string_view content_type, records::TaskRecord* record) = 0;
    // An attempt of a task with steps has completed or failed.
    virtual void AttemptEnded(TaskId task, records::TaskRecord* record) = 0;
    virtual void Deleted(TaskId task) = 0;
    // The dead task is about to be redriven. An error prevents that.
    virtual absl::Status Revive(const StoredTask& task) = 0;
    virtual absl::Status CheckRevive(const StoredTask& task) = 0;
    // A graph has left its lane, and is blocked.
    virtual void GraphTaken(TaskId task, bool has_journal) = 0;
    // Returns when a handler that suspends on these steps is due again.
    virtual absl::StatusOr<Time> Await(TaskId task, const std::vector<std::string>& steps) = 0;
    // The running handler cannot continue. Returns why it stops, or kNone if it must be rejected instead.
    virtual flows::StopReason Stop(const Lease& lease, flows::StopReason reported) = 0;
    // The lease of a task that may have steps is ending, or its cancellation was requested.
    virtual void LeaseChanged(TaskId task) = 0;
    // As in Delivery::first_step.
    virtual std::shared_ptr<const std::string> FirstStep(const Lease& lease) = 0;
  };
  void set_workflows(Workflows* workflows) { workflows_ = workflows; }
  void set_streams(output::Streams* streams) { streams_ = streams; }
  output::Streams& streams() { return *streams_; }
  void set_files(files::TaskFiles* task_files) { files_ = task_files; }
  files::TaskFiles& files() { return *files_; }
  events::Emitter& emitter() { return emitter_; }
  // By running task. The end of an attempt moves its entry into the task's record.
  absl::flat_hash_map<TaskId, RunProgress>& progress() { return progress_; }
  dead_hooks::Notifier& dead_hooks() { return dead_hooks_; }
  using AdmitDeadLetter = std::function<absl::Status(const Place& place, uint64_t bytes)>;
  void set_admit_dead_letter(AdmitDeadLetter admit) { admit_dead_letter_ = std::move(admit); }

  // NotFound: unknown, or finished and forgotten, or finished at its first attempt.
  absl::StatusOr<StoredTask> Load(TaskId task);
  // The same for a running task. `record`: of RecordOf.
  absl::StatusOr<StoredTask> LoadRunning(const Lease& lease, const records::TaskRecord& record);

  // --- of a running task ---
  void Complete(Lease* lease, std::string_view worker, std::string_view result, std::string_view content_type);
  void Fail(Lease* lease, std::string_view worker, const ErrorText& error, std::optional<Span> retry_after,
            DeadReason rejected = DeadReason::kNone, breaker::RetryTerms terms = {});
  // Like Fail, for an attempt whose worker has reported nothing.
  void TimeOut(Lease* lease, std::string_view worker, const ErrorText& error, breaker::RetryTerms terms);
  void Snooze(Lease* lease, std::string_view worker, Span delay);
  // Given back unfinished; not an attempt. `reported`: by its worker, under this lease; otherwise the broker takes it
  // back.
  void Release(Lease* lease, std::string_view worker, bool reported);
  // Like Release, but the handler did not ask for it, so a task that may start only once does not run again.
  void Interrupt(Lease* lease, std::string_view worker, bool reported);
  // Its worker is gone. `suspicious`: a task may be the cause, as opposed to a restart of the broker.
  void Lose(Lease* lease, std::string_view worker, bool suspicious);
  void FinishCancelled(Lease* lease, std::string_view worker, bool reported);
  // Asks for its end; the reason is kept with the task.
  void RequestCancel(Lease* lease, std::string_view reason);
  // Keeps log lines with the task, up to its limit.
  void AddLog(Lease* lease, const LogReport& report);
  // Keeps it for the task's next attempt, in place of what was kept before.
  void SaveCheckpoint(Lease* lease, std::string_view checkpoint, std::string_view follow_ups, bool from_stream = false);
  // The task has an output stream from now on.
  void NoteOutput(Lease* lease);
  // The state of the files that the task has attached.
  records::TaskRecord::Files FilesOf(const Lease& lease) { return RecordOf(lease).files(); }
  void NoteFiles(Lease* lease, const records::TaskRecord::Files& state);
  // Gives a task that was just enqueued the checkpoint of the task that it replaces.
  absl::Status InheritCheckpoint(const StoredTask& task, const TaskCheckpoint& checkpoint,
                                 const records::TaskRecord& original);
  // What its handler saved last, if it did.
  std::shared_ptr<const TaskCheckpoint> LoadCheckpoint(TaskId task, const records::TaskRecord& record);
  bool HasCheckpoint(const Lease& lease) { return lease.exceptional && RecordOf(lease).has_checkpoint(); }

  // --- of a waiting task ---
  // FailedPrecondition unless it waits (scheduled, available, retryable).
  absl::Status CancelWaiting(TaskId task, std::string_view reason);
  // It was not started in time (kExpired), or its life is over (kTimedOut). `in_lane`: it still counts as waiting in
  // its lane.
  void Expire(const StoredTask& task, bool in_lane, DeadReason reason);
  // Its queue was full, and it the oldest. It is out of its lane already.
  void Drop(const StoredTask& task);
  // The broker rejects a task that has left its lane, as a handler would.
  void RejectUndelivered(const StoredTask& task, const ErrorText& error);
  // What a task that waits is to be from now on.
  struct TaskChange {
    const NewTask* task = nullptr;  // but for its names and start, and its unique key
    Place place;
    std::string unique_key;        // see KeyAfterChange
    std::optional<Time> run_time;  // past: now; absent: when it would have run
  };
  // REQUIRES: it is not running. FailedPrecondition unless it waits; NotFound: it was purged.
  absl::StatusOr<UpdateReply> Change(const StoredTask& stored, const TaskChange& change);
  // The name of its unique key once it has become `changed` in the queue `to`.
  std::string KeyAfterChange(const StoredTask& task, const NewTask& changed, const QueueState& to);
  // FailedPrecondition: another task holds that key, or the change would redrive a superseded task.
  absl::Status CheckKeyIsFree(const StoredTask& task, const NewTask& changed, const QueueState& to);
  // It waits, and no worker has had it.
  bool MayBeReplaced(const StoredTask& task);
  // A task that waits, is dead or is cancelled is forgotten at once. FailedPrecondition for others.
  absl::Status Delete(TaskId task);
  // Its unique key refuses equals only while it waits, and it was handed out.
  void ReleaseKeyOfWaiting(QueueId queue, TaskId task, const SlotExtras& extras) {
    RetireUniqueKey(queue, task, extras.unique_key);
  }
  // Frees the key with this name if the task has it, even within a window.
  void EraseUniqueKey(QueueId queue, TaskId task, std::string_view name) { ReleaseUniqueKey(queue, task, name, 0); }
  // It waits or runs.
  bool Unfinished(TaskId task);
  // The unfinished task has moved to a dead-letter queue.
  bool WasDeadLettered(TaskId task);
  // A change has returned the dead letter to its queue, where it is an ordinary task.
  absl::Status RestoreDeadLetter(TaskId task);
  // The new task takes the place of a dead letter among the holders of its FIFO key, which were `holds`.
  absl::Status InheritHold(const StoredTask& task, TaskId dead_letter, const std::vector<KeyHold>& holds);
  // Its queue was purged while it waited; the janitor may not have cleared it away yet.
  bool WasPurged(TaskId task);
  // Tells whoever watches a task that was purged.
  void FailPurgedWatches();
  // The queue is deleted: ends its subscriptions.
  void EndSubscriptions(const QueueState& queue);
  // What is left to do for a slot of a purged lane.
  void FinishPurged(TaskId task, const TaskBlock& block);
  // A worker has had it, begun it or not.
  static bool WasHandedOut(const records::TaskRecord& record);
  // Whether a task that waits is still to expire: not once it was started or redriven.
  static bool MayExpire(const records::TaskRecord* record);
  // When its life_timeout passes; kNever: it has none. `record`: null if it has none yet. With `queue`, a task that
  // follows_retention uses the current retention.
  static Time LifeEnd(const SlotExtras& extras, Time create_time, const records::TaskRecord* record,
                      const QueueState* queue) {
    if (extras.life_timeout == 0) return kNever;
    const Span retention = extras.follows_retention && queue != nullptr ? queue->metadata->message_retention : 0;
    const Span timeout = retention != 0 ? retention : extras.life_timeout;
    if (record != nullptr && record->life_end() != 0) return record->life_end() - extras.life_timeout + timeout;
    return std::max(extras.run_time, create_time) + timeout;
  }
  // When a task that waits dies of waiting, and as what.
  struct Deadline {
    Time time = kNever;
    DeadReason reason = DeadReason::kExpired;
  };
  static Deadline DeadlineOf(const SlotExtras& extras, Time create_time, const records::TaskRecord* record,
                             const QueueState* queue = nullptr) {
    Deadline deadline;
    if (record != nullptr && record->ending()) return deadline;
    if (extras.expire_time != kNever && MayExpire(record)) deadline.time = extras.expire_time;
    if (extras.life_timeout == 0) return deadline;
    const Time life_end = LifeEnd(extras, create_time, record, queue);
    if (life_end < deadline.time) deadline = {life_end, DeadReason::kTimedOut};
    return deadline;
  }
  // Scheduled, retryable or stopped, and due now; or dead, and redriven. FailedPrecondition for other states.
  absl::Status RunNow(TaskId task);

  // --- unique keys; `key` is from Keys::Unique, and a name is explained in broker/model/key_scope.h ---
  void TakeUniqueKey(const std::string& key, TaskId task, Span window);
  // Reports an unreadable record, and treats it as absent.
  std::optional<records::UniqueRecord> ReadUniqueKey(QueueId queue, std::string_view name);
  bool IsHeld(const records::UniqueRecord& unique);
  // The waiting task that takes the key when its holder has finished.
  std::optional<StoredTask> SuccessorOf(const records::UniqueRecord& unique);
  // REQUIRES: the task is new, and its block is closed.
  absl::Status MakeSuccessor(const std::string& key, TaskId id);
  // The name under which a new task finds its duplicates, once `ending` is over.
  absl::StatusOr<std::string> NameUniqueKey(QueueId queue, const NewTask& task, TaskId ending);
  // The task that holds a key with this name, with or without the scope in its own name; empty: none.
  TaskId FindKeyHolder(QueueId queue, std::string_view name);
  // Absent: the task is not retained, or has finished in this batch.
  std::optional<KeyScope> ScopeOf(TaskId task);
  // The key's window has ended.
  void ExpireUniqueKey(const std::string& key, records::UniqueRecord unique);

  // --- superseded tasks ---
  // `newer` has taken the unique key that `older` has released. `replaces`: with replace or debounce.
  void Supersede(TaskId older, TaskId newer, bool replaces);
  // A newer task with the same unique key in `queue`; empty: none.
  TaskId FindNewerTask(const StoredTask& task, QueueId queue);
  // FailedPrecondition: the task is superseded, or another one with its unique key is unfinished in `queue`.
  absl::Status CheckKeyAllowsRedrive(const StoredTask& task, QueueId queue);
  // Also considers the dead workflows that a redrive of the task would revive.
  Obsolete FindObsolete(TaskId task);

  // --- parked tasks ---
  struct Obstacle {
    TaskId task;                        // the waiting task itself, or its predecessor
    const stuck::Hold* hold = nullptr;  // null: the predecessor is unfinished
  };
  std::optional<Obstacle> ObstacleOf(const StoredTask& task);
  // For a task that has left its lane to be delivered. True: it waits again instead.
  bool ParkIfObstructed(const StoredTask& task);
  void WakeAfterStuckHandler(TaskId task);
  stuck::Table& stuck_table() { return stuck_table_; }

  // --- of pull leases (core/pull/) ---
  // Uses an attempt, without backoff. dead_letter/sqs_rules.h says when attempts are unlimited.
  void ExpireLease(Lease* lease, std::string_view worker, const ErrorText& error, bool sqs, breaker::RetryTerms terms);
  // Requeues the task for an operator, without using an attempt. REQUIRES: cancellation was not requested.
  void RevokeLease(Lease* lease, std::string_view worker, bool sqs);
  // Undoes a delivery.
  void Recall(Lease* lease);
  // Requeues the task without reading its block. REQUIRES: its queue is purged next.
  void RecallForPurge(Lease* lease);
  // For old SQS receipts. REQUIRES: the task waits and has a record.
  absl::Status CompleteWaiting(const StoredTask& task);
  absl::Status Hide(const StoredTask& task, Span duration);

  // --- of a workflow ---
  // The running handler has stored a new step. If it is the first, the task gets `type` (releases::TypeAtStep).
  void NoteStep(Lease* lease, TypeId type);
  // The running handler has stored a step that is no progress and may end with the attempt: a callback or a failure.
  void NoteProvisionalStep(Lease* lease);
  // A throttle has counted the cost of a step; see kStepCostsBit.
  void NoteStepCosts(Lease* lease);
  // Gives a started handler the type of another release. Returns when it is due, or 0 if it is running or stays dead.
  absl::StatusOr<Time> Repin(StoredTask task, TypeId type, bool redrive);
  // A signal has created the journal of an unfinished task.
  absl::Status NoteJournal(const StoredTask& task);
  // Blocks a running task without using an attempt.
  absl::Status Suspend(Lease* lease, std::string_view worker, const std::vector<std::string>& steps);
  // Blocks a running task whose worker cannot continue it, without using an attempt. A plain task is rejected.
  void Stop(Lease* lease, std::string_view worker, const TaskOutcome& outcome);
  // Makes a stopped task due now. Has no effect if it is already due or running.
  absl::Status ReplayStopped(const StoredTask& task);
  // REQUIRES: the task has steps.
  std::shared_ptr<const std::string> FirstStep(const Lease& lease) { return workflows_->FirstStep(lease); }
  // REQUIRES: the task has left its lane.
  void StartGraph(const StoredTask& task);
  // Changes when a blocked task is due.
  absl::Status Reblock(const StoredTask& task, Time due);
  struct WorkflowEnd {
    State state = State::kCompleted;
    DeadReason reason = DeadReason::kNone;
    std::string_view result = {};
    std::string_view content_type = {};
    ErrorText error = {};
    Time start_time = 0;
    bool has_files = false;  // the graph has outputs
  };
  absl::Status EndBlocked(const StoredTask& task, const WorkflowEnd& end);

  // --- of a finished task ---
  // FailedPrecondition: its parent has continued without it, or see CheckKeyAllowsRedrive.
  absl::Status Redrive(StoredTask task);
  bool MayRedrive(TaskId task) {
    const auto stored = Load(task);
    return stored.ok() && CheckKeyAllowsRedrive(*stored, stored->lane.queue).ok() &&
           workflows_->CheckRevive(*stored).ok();
  }
  // Deletes the record and all that belongs to it. A unique key with a window outlives its task, unless that is purged.
  enum class Forgetting { kRetentionEnded, kPurged };
  void Forget(TaskId task, const records::TaskRecord& record, Forgetting why);

  // A task's slot needs its block no longer. Deletes the block when it was the last.
  void FreeSlot(TaskId task, const Ending& ending, BlockState* block);
  // The state of a task's block, made if need be; null if the block is gone.
  BlockState* TouchBlockOf(TaskId task);

  // The lane for a key, made if need be.
  Lane* LaneFor(const LaneKey& key, uint64_t group);
  // The task does not have its FIFO key any more, if it had it: the next of its lane may run.
  void ReleaseKey(const LaneKey& lane, TaskId task);
  // What its slot tells of a running task is in its lease.
  void LoadDetails(Lease* lease) {
    if (!lease->details_known) ReadDetails(lease);
  }
  // As Load; FailedPrecondition for a completed task that only history knows.
  absl::StatusOr<StoredTask> LoadUnfinished(TaskId task);
  // Under which lease a task was finished, if it was and that is still known.
  // `visit` receives its entry and bucket in a committed or sealed history.
  using VisitFinished = std::function<void(const FinishedTask&, uint32_t bucket)>;
  std::optional<FencingToken> FinishedUnder(TaskId task, const VisitFinished& visit = nullptr);

 private:
  // Attempt records kept of a task: a handler that snoozes for ever must not fill the disk. As many as a task may have
  // attempts.
  static constexpr uint32_t kAttemptRecordsMax = 1'000;
  // Attempts up to so many bytes stand in the task's record, which is written anew with each.
  static constexpr size_t kAttemptsInRecord = 1'024;
  // Up to so many bytes of payload a task that runs again has its slot in its record, and needs no block.
  static constexpr size_t kSlotInRecord = 1'024;

  static LaneKey LaneOf(const records::TaskRecord& record);
  static void SetLane(const LaneKey& lane, TypeId type, uint8_t priority, records::TaskRecord* record);
  // Also sets and counts the release that the type names.
  void SetStartedType(TypeId type, records::TaskRecord* record);
  // When a task with a timer of its own may be due, from `due` on.
  static Time FreeDue(const StoredTask& task, const Lane& lane, Time due);
  void MoveUniqueKey(const StoredTask& task, QueueId to, std::string_view name);
  // It holds its unique key, or is the successor of the holder.
  bool ClaimsUniqueKey(const StoredTask& task, const records::UniqueRecord& unique);
  // Frees the key of a task that may still run or be redriven, unless a window holds it.
  void RetireUniqueKey(QueueId queue, TaskId task, std::string_view name);
  // The same for a task that dies or is dead-lettered. Notes in `record` whether it is superseded.
  void RetireUniqueKeyOf(const StoredTask& task, records::TaskRecord* record);
  void RetireUniqueKeyOf(const Lease& lease, records::TaskRecord* record);
  // Removes what RetireUniqueKey has left.
  void ForgetRetiredKey(QueueId queue, TaskId task, std::string_view name);
  void ForgetRetiredKeyOf(TaskId task, const records::TaskRecord& record);
  // The newer task for which this one is cancelled instead of being retried; empty: none.
  TaskId FindReplacement(const StoredTask& task, const records::TaskRecord& record, bool retryable);
  // True: the running task is cancelled now, and must not wait again.
  bool CancelIfReplaced(Lease* lease, const StoredTask& task, records::TaskRecord* record, bool retryable);
  void CancelIfReplaced(TaskId waiting);
  // Gives up what a dead letter has kept in its earlier queues. `keeps_blocking`: except for its FIFO key.
  void ReleaseSources(TaskId task, const records::TaskRecord& record, bool keeps_blocking);
  // False: there is no successor, and nothing has changed.
  bool PassUniqueKey(const std::string& key, const records::UniqueRecord& unique);
  void RetakeUniqueKey(const StoredTask& task);
  // Has no effect unless the task is parked.
  void Unpark(TaskId id);
  // Stores the record of a task that is in no lane and has no lease, and lets it wait until `due`.
  void Requeue(const StoredTask& task, State state, Time due, records::TaskRecord* record);
  // Also stores the record.
  void AppendLog(TaskId task, uint32_t attempt, const std::vector<LogText>& lines, records::TaskRecord* record);
  // Ends a task that has left its lane, as dead or cancelled.
  void EndWaiting(const StoredTask& task, State state, DeadReason reason, std::string_view cancel_reason = {});
  // A record for a task that has none yet, waiting as its block says.
  static records::TaskRecord NewRecord(const StoredTask& task);
  // NewRecord, and the timer that a waiting task with a record needs. The caller stores the record.
  absl::StatusOr<records::TaskRecord> NewRecordWithTimer(const StoredTask& task);
  static void StartRecord(const Lease& lease, records::TaskRecord* record);
  // The record of a running task: the stored one, or a new one.
  records::TaskRecord RecordOf(const Lease& lease);
  // The same without a copy, for an attempt that ends. It may be returned to `record_pool_`.
  RecordPool::Record TakeRecord(const Lease& lease);
  void FailWithRecord(Lease* lease, std::optional<Span> retry_after, DeadReason rejected, breaker::RetryTerms terms,
                      records::TaskRecord&& record);
  // Stores the record of a completed task with its entry.
  HistoryAddress AddToHistory(uint32_t bucket, FinishedTask& entry, records::TaskRecord* record);
  // Valid until the next call. It saves an allocation on the path of every retry.
  template <class Record>
  std::string_view Serialize(const Record& record) {
    const size_t size = record.ByteSizeLong();
    if (serialized_.size() < size) serialized_.resize(size);
    record.SerializeWithCachedSizesToArray(reinterpret_cast<uint8_t*>(serialized_.data()));
    return {serialized_.data(), size};
  }
  // Before a record is written of a task that runs: it may have none yet.
  void MakeExceptional(Lease* lease, records::TaskRecord* record);
  // Every attempt ends here, except a plain completion, which has no record. Updates `record`, the suspicion, the
  // callback and the counters. The caller then stores the record by returning or finishing the task.
  void EndAttempt(Lease& lease, const AttemptEnd& end, records::TaskRecord* record);
  void KeepProgress(const Lease& lease, records::TaskRecord* record);
  void ReportRunToParent(Lease& lease, const AttemptEnd& end);
  void AddAttempt(const Lease& lease, std::string_view worker, int outcome, const ErrorText& error,
                  records::TaskRecord* record);
  // Stores it on its own.
  void PutAttempt(TaskId task, std::string_view attempt, records::TaskRecord* record);
  // `record` null: the task has none.
  absl::StatusOr<StoredTask> Load(TaskId task, std::unique_ptr<records::TaskRecord> record);
  void PutRecord(TaskId task, const records::TaskRecord& record);
  // It is of no use any more.
  void PutCheckpoint(TaskId task, std::string_view checkpoint, std::string_view follow_ups);
  void DropCheckpoint(TaskId task, records::TaskRecord* record);
  // A running task goes back to waiting until `due`; it dies instead if its life is over by then. `stored`: as loaded
  // before; null if it cannot be read. Tells whoever watches it.
  void Return(Lease* lease, const StoredTask* stored, records::TaskRecord&& record, Time due, TimerKind kind);
  // The task has run out of attempts: it moves to its queue's dead-letter queue, or else becomes dead. The last attempt
  // is in `record` already. `stored`: as for Return.
  void Exhaust(Lease* lease, const StoredTask* stored, records::TaskRecord&& record,
               DeadReason reason = DeadReason::kAttemptsUsedUp);
  // The task is rejected or quarantined. It becomes dead, unless SQS rules move it to the dead-letter queue.
  void Reject(Lease* lease, records::TaskRecord&& record, DeadReason reason);
  // False: the target cannot take the task, and nothing has changed.
  bool DeadLetter(Lease* lease, const StoredTask& stored, QueueState* target, DeadReason reason,
                  records::TaskRecord* record);
  // Ends the attempt, and returns the task to the position that it had before its delivery.
  void ReturnInPlace(Lease* lease, const AttemptEnd& end, records::TaskRecord&& record);
  // The janitor passes over tasks that run, and does not know of lives that begin anew: it has to look at `deadline`.
  void NoteDeadline(TaskId task, Time deadline);
  // A task becomes due for the first time, or anew after its redrive: its life begins.
  void BeginLife(const StoredTask& task, records::TaskRecord* record);
  // Nothing else is stored with it that is kept for a completed task: the history may have it.
  static bool FitsHistory(const records::TaskRecord& record) {
    return record.attempt_records() == 0 && record.log_records() == 0 && !record.log_truncated() &&
           !record.has_output() && !record.has_files() && record.blocked_queue_ids().empty();
  }
  // How a task's life ends.
  struct End {
    std::optional<State> state;  // absent: it is deleted, which is no end of its own
    DeadReason reason = DeadReason::kNone;
    TypeId type = {};
    LaneKey lane = {};
    uint32_t attempt = 0;
    Lease* lease = nullptr;  // null: it waited
    std::string_view result = {};
    std::string_view content_type = {};
    const HistoryAddress* history = nullptr;      // null: it has none
    const records::TaskRecord* record = nullptr;  // required if it is dead or cancelled
  };
  // The one door out of a task's life: what is kept of it has been written, and its unique key is free. Gives up its
  // FIFO key, its share and its throttles, counts it, tells those who wait for it, and frees its slot.
  // `queue`: null only of a task that is deleted.
  void Finish(TaskId task, QueueState* queue, const End& end);
  // Keeps the identifiers of a completed or cancelled task, and its input if that is wanted. Call it before anything of
  // the task is deleted.
  void KeepInput(const StoredTask& task, QueueState* queue, records::TaskRecord* record);
  void KeepInput(const Lease& lease, QueueState* queue, records::TaskRecord* record);
  // `record`: null if it has none.
  void EndInHistory(Lease* lease, QueueState* queue, std::string_view worker, std::string_view result,
                    std::string_view content_type, records::TaskRecord* record);
  // A running task ends in a record: completed (if FitsHistory is false), cancelled or dead.
  void EndWithRecord(Lease* lease, records::TaskRecord record, State state, DeadReason reason,
                     std::string_view result = {}, std::string_view content_type = {});
  // `own_retention`: the task's, or -1 for the queue's.
  void PutFinalRecord(TaskId task, QueueState* queue, State state, DeadReason reason, Span own_retention,
                      records::TaskRecord* record);
  void ReleaseUniqueKey(QueueId queue, TaskId task, std::string_view key, Span window);
  void ReleaseUniqueKeyOf(const StoredTask& task);
  // REQUIRES: it has one.
  void ReleaseUniqueKeyOf(Lease* lease);
  void ReadDetails(Lease* lease);
  // Frees the key of a task that is deleted, window or not.
  void DropUniqueKey(TaskId task, const TaskBlock& block);
  // The same, and what the task was changed to goes.
  void DropChange(TaskId task, QueueId queue);
  void NotifyWatchers(TaskId task, State state, uint32_t attempt, std::string_view result = {},
                      std::string_view content_type = {}, const records::TaskRecord* record = nullptr);
  // A task finished; for those who subscribed to its queue.
  void NotifySubscribers(const QueueState& queue, TypeId type, TaskId task, State state, uint32_t attempt,
                         DeadReason reason);
  void EmitEvent(TaskId task, const QueueState& queue, State state, const End& end);
  // `task`: null if it cannot be read.
  RetryPolicy PolicyOf(const Lease& lease, const StoredTask* task);
  struct RetryDecision {
    absl::StatusOr<StoredTask> loaded;
    RetryPolicy policy = {};
    uint32_t failures = 0;  // that count toward max_attempts, including this one
    bool exhausted = false;
    const StoredTask* task() const { return loaded.ok() ? &*loaded : nullptr; }
  };
  // Follows EndAttempt for a failure. `refund`: a circuit breaker blames it on an outage.
  RetryDecision DecideRetry(const Lease& lease, bool refund, records::TaskRecord* record);
  // A task that has its FIFO key waits again from now on.
  void MoveHold(Lane* lane, TaskId task, Time due);
  // The attempt is in `record` already.
  void StoreCompletion(Lease* lease, std::string_view worker, std::string_view result, std::string_view content_type,
                       records::TaskRecord&& record);
  // Counts a task that has left its lane as running, so that the core can block or end it like a worker. The lease is
  // in no table, and must not outlive `task`.
  Lease Borrow(const StoredTask& task, const records::TaskRecord& record);
  // True: the task is blocked now, because it has unfinished children. The second form is for a task that has left its
  // lane. REQUIRES: it has a journal.
  bool DeferEnd(Lease* lease, const WorkflowEnd& end, records::TaskRecord* record);
  bool DeferEnd(const StoredTask& task, State state, DeadReason reason, records::TaskRecord* record);
  // The caller stores or deletes the record.
  void ClearStop(records::TaskRecord* record);
  void CountStop(const records::TaskRecord& record, int64_t change);
  // `record` is final, and not completed.
  void ReportFailure(TaskId child, const flows::ParentLink& parent, const records::TaskRecord& record);
  void ReportDeletion(TaskId child, const TaskBlock& block);
  // Its spec waits in the queue from now on.
  void CountStored(QueueState* queue, const StoredTask& task);
  // Takes a waiting task out of its lane. FailedPrecondition if it doesn't wait.
  absl::Status LeaveLane(const StoredTask& task);

  CoreContext& context_;
  Timers& timers_;
  Watchers& watchers_;
  Workflows* workflows_ = nullptr;
  output::Streams* streams_ = nullptr;
  files::TaskFiles* files_ = nullptr;
  records::AttemptRecord attempt_;  // AddAttempt keeps its strings from call to call
  std::string serialized_;
  RecordPool record_pool_;
  AdmitDeadLetter admit_dead_letter_;
  events::Emitter emitter_{context_};
  dead_hooks::Notifier dead_hooks_{context_, *this};
  stuck::Table stuck_table_;
  absl::flat_hash_map<TaskId, RunProgress> progress_;
  // Parked successors by predecessor. After a restart, they wait for their next check.
  absl::flat_hash_map<TaskId, TaskId> successors_of_stuck_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_LIFECYCLE_H_
